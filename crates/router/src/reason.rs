//! The reasons for which the port closes a session instead of moving it.

use std::fmt;

macro_rules! reasons {
    ($($variant:ident $name:literal $text:literal;)*) => {
        /// Why a session cannot move to another server.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum PinReason {
            $(#[doc = concat!("The session cannot move because ", $text, ".")] $variant,)*
        }

        impl PinReason {
            /// Every reason.
            pub const ALL: &[PinReason] = &[$(PinReason::$variant),*];

            /// Returns the name that metrics and JSON use. A released name never changes.
            pub fn name(self) -> &'static str {
                match self {
                    $(PinReason::$variant => $name,)*
                }
            }
        }

        impl fmt::Display for PinReason {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self {
                    $(PinReason::$variant => $text,)*
                })
            }
        }
    };
}

reasons! {
    Login "login" "its login cannot be repeated on another server";
    TemporaryTable "temporary-table" "it has a temporary table";
    NamedLock "named-lock" "it holds a lock of GET_LOCK()";
    TableLock "table-lock" "it holds table locks";
    LostLock "lost-lock" "another connection of its host has lost a lock";
    Cursor "cursor" "it has an open cursor or a partly sent parameter";
    NextTransaction "next-transaction" "it has run SET TRANSACTION and not begun that transaction";
    StoredProgram "stored-program" "a stored program or dynamic SQL may have changed its state";
    Variable "variable" "it has set a variable that cannot be copied";
    Unlogged "unlogged" "it has set sql_log_bin=0";
    ConnectionId "connection-id" "it has read the server's connection ids";
    LostServer "lost-server" "its server was lost before the port had a result or the session's state";
    Refused "refused" "the new server has refused its login or its settings";
    UnknownState "unknown-state" "it has session state that cannot be copied";
}
