//! The packets that open a connection.

use super::{NATIVE, UNKNOWN_METHOD};
use mysql_common::constants::CapabilityFlags as Flags;
use mysql_common::io::{BufMutExt, ParseBuf};

/// The capabilities that the port relays: all up to CLIENT_DEPRECATE_EOF, except compression. The later ones change the
/// format of packets that the port parses.
const SUPPORTED: Flags = Flags::from_bits_retain((1 << 25) - 1).difference(Flags::CLIENT_COMPRESS);
/// MariaDB's own capabilities that the port relays: bulk operations, extended metadata and bulk unit results.
const SUPPORTED_MARIADB: u32 = 1 << 2 | 1 << 3 | 1 << 5;
/// The length of a TLS request, which is also the fixed part of a handshake response.
pub(super) const FIXED_PART: usize = 32;

fn until_nul<'a>(rest: &mut ParseBuf<'a>) -> &'a [u8] {
    let mut parts = rest.0.splitn(2, |byte| *byte == 0);
    let text = parts.next().unwrap_or_default();
    rest.0 = parts.next().unwrap_or_default();
    text
}

/// A server's greeting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Greeting {
    pub(crate) version: Vec<u8>,
    pub(crate) id: u32,
    pub(super) nonce: Vec<u8>,
    pub(super) capabilities: Flags,
    pub(super) mariadb_capabilities: u32,
    collation: u8,
    status: u16,
    pub(super) method: Vec<u8>,
}

impl Greeting {
    /// Parses a greeting and drops the capabilities that the port does not relay.
    pub(crate) fn parse(content: &[u8]) -> Option<Greeting> {
        let mut rest = ParseBuf(content.strip_prefix(&[10])?);
        let version = until_nul(&mut rest).to_vec();
        let id = rest.checked_eat_u32_le()?;
        let mut nonce = rest.checked_eat(9)?[..8].to_vec();
        let low = u32::from(rest.checked_eat_u16_le()?);
        let (collation, status) = (rest.checked_eat_u8()?, rest.checked_eat_u16_le()?);
        let capabilities =
            Flags::from_bits_retain(low | u32::from(rest.checked_eat_u16_le()?) << 16) & SUPPORTED;
        rest.checked_eat(7)?;
        let mariadb_capabilities = rest.checked_eat_u32_le()? & SUPPORTED_MARIADB;
        nonce.extend(&rest.checked_eat(13)?[..12]);
        let method = until_nul(&mut rest).to_vec();
        Some(Greeting { version, id, nonce, capabilities, mariadb_capabilities, collation, status, method })
    }

    pub(crate) fn serialize(&self) -> Vec<u8> {
        let [a, b, c, d] = self.capabilities.bits().to_le_bytes();
        let (nonce_start, nonce_end) = self.nonce.split_at(8);
        [
            &[10][..],
            &self.version,
            &[0],
            &self.id.to_le_bytes(),
            nonce_start,
            &[0, a, b, self.collation],
            &self.status.to_le_bytes(),
            &[c, d, 21, 0, 0, 0, 0, 0, 0],
            &self.mariadb_capabilities.to_le_bytes(),
            nonce_end,
            &[0],
            &self.method,
            &[0],
        ]
        .concat()
    }

    /// MariaDB identifies itself by clearing the first capability.
    fn is_mariadb(&self) -> bool {
        !self.capabilities.contains(Flags::CLIENT_LONG_PASSWORD)
    }

    /// Returns how this server's sessions behave. A greeting has no reliable version, so `Dialect` cannot tell.
    pub(crate) fn behaviour(&self) -> Behaviour {
        let is_mariadb = self.is_mariadb();
        Behaviour {
            keeps_old_warnings: is_mariadb,
            shows_own_hash: is_mariadb,
            has_single_role: is_mariadb,
            reports_change_in_eof: is_mariadb,
            has_user_variables_view: is_mariadb,
            parses_prepared_again: !is_mariadb,
            kill_releases_commits: is_mariadb,
        }
    }
}

/// The differences between server families that affect a session at the port.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Behaviour {
    /// Warnings stay until a statement uses a table or has warnings of its own.
    pub(crate) keeps_old_warnings: bool,
    /// `SHOW CREATE USER` shows every user its own password hash, and not only administrators.
    pub(crate) shows_own_hash: bool,
    /// `CURRENT_ROLE()` is one unquoted name instead of a quoted list.
    pub(crate) has_single_role: bool,
    /// `information_schema.user_variables` lists the session's variables.
    pub(crate) has_user_variables_view: bool,
    /// A prepared statement is parsed again when the type of a parameter changes.
    pub(crate) parses_prepared_again: bool,
    /// An EOF packet reports a change of state. MySQL leaves that to the next OK packet (seen on 9.7).
    pub(crate) reports_change_in_eof: bool,
    /// Any `KILL` but `KILL SOFT` ends a commit's wait for a replica, and its client gets OK (seen on MariaDB 10.11).
    pub(crate) kill_releases_commits: bool,
}

/// A client's handshake response.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Handshake {
    pub(crate) capabilities: Flags,
    pub(super) mariadb_capabilities: u32,
    packet_max: u32,
    /// Only COM_CHANGE_USER can carry an id above 255.
    pub(crate) collation: u16,
    pub(crate) user: Vec<u8>,
    pub(super) proof: Vec<u8>,
    pub(super) schema: Vec<u8>,
    pub(super) method: Vec<u8>,
    attributes: Vec<u8>,
}

impl Handshake {
    /// Returns a handshake for a connection of the port itself.
    pub(super) fn own(user: &str) -> Handshake {
        Handshake {
            capabilities: Flags::CLIENT_PROTOCOL_41
                | Flags::CLIENT_SECURE_CONNECTION
                | Flags::CLIENT_PLUGIN_AUTH,
            mariadb_capabilities: 0,
            packet_max: 1 << 24,
            collation: 45,
            user: user.into(),
            proof: Vec::new(),
            schema: Vec::new(),
            method: UNKNOWN_METHOD.to_vec(),
            attributes: Vec::new(),
        }
    }

    pub(crate) fn parse(content: &[u8]) -> Option<Handshake> {
        let mut rest = ParseBuf(content);
        let capabilities = Flags::from_bits_retain(rest.checked_eat_u32_le()?);
        let has = |flag| capabilities.contains(flag);
        let (packet_max, collation) = (rest.checked_eat_u32_le()?, rest.checked_eat_u8()?.into());
        rest.checked_eat(19)?;
        let mariadb_capabilities = rest.checked_eat_u32_le()?;
        let user = until_nul(&mut rest).to_vec();
        let proof = match has(Flags::CLIENT_PLUGIN_AUTH_LENENC_CLIENT_DATA) {
            true => rest.checked_eat_lenenc_str()?,
            false => rest.checked_eat_u8_str()?,
        };
        let schema = if has(Flags::CLIENT_CONNECT_WITH_DB) { until_nul(&mut rest) } else { &[] };
        let method = if has(Flags::CLIENT_PLUGIN_AUTH) { until_nul(&mut rest) } else { NATIVE };
        let attributes = rest.checked_eat_lenenc_str().filter(|_| has(Flags::CLIENT_CONNECT_ATTRS));
        has(Flags::CLIENT_PROTOCOL_41).then(|| Handshake {
            capabilities,
            mariadb_capabilities,
            packet_max,
            collation,
            user,
            proof: proof.to_vec(),
            schema: schema.to_vec(),
            method: method.to_vec(),
            attributes: attributes.unwrap_or_default().to_vec(),
        })
    }

    pub(crate) fn serialize(&self) -> Vec<u8> {
        let has = |flag| self.capabilities.contains(flag);
        let mut content = [
            &self.capabilities.bits().to_le_bytes()[..],
            &self.packet_max.to_le_bytes(),
            &[u8::try_from(self.collation).unwrap_or(0)],
            &[0; 19],
            &self.mariadb_capabilities.to_le_bytes(),
            &self.user,
            &[0],
        ]
        .concat();
        match has(Flags::CLIENT_PLUGIN_AUTH_LENENC_CLIENT_DATA) {
            true => content.put_lenenc_str(&self.proof),
            false => content.put_u8_str(&self.proof),
        }
        for (flag, text) in
            [(Flags::CLIENT_CONNECT_WITH_DB, &self.schema), (Flags::CLIENT_PLUGIN_AUTH, &self.method)]
        {
            if has(flag) {
                content.extend(text.iter().chain(&[0]));
            }
        }
        if has(Flags::CLIENT_CONNECT_ATTRS) {
            content.put_lenenc_str(&self.attributes);
        }
        content
    }

    /// Turns COM_CHANGE_USER into the handshake of a new connection. The command's proof answers the challenge of the old
    /// connection, so the server is made to ask again.
    pub(crate) fn change_user(&self, argument: &[u8]) -> Option<Handshake> {
        let mut rest = ParseBuf(argument);
        let user = until_nul(&mut rest).to_vec();
        rest.checked_eat_u8_str()?;
        Some(Handshake {
            capabilities: self.capabilities | Flags::CLIENT_PLUGIN_AUTH | Flags::CLIENT_CONNECT_WITH_DB,
            user,
            schema: until_nul(&mut rest).to_vec(),
            collation: rest.checked_eat_u16_le().unwrap_or(self.collation),
            proof: Vec::new(),
            method: UNKNOWN_METHOD.to_vec(),
            ..self.clone()
        })
    }

    pub(super) fn is_encrypted(&self) -> bool {
        self.capabilities.contains(Flags::CLIENT_SSL)
    }

    pub(crate) fn driver(&self) -> Option<&[u8]> {
        self.attribute(b"_client_name")
    }

    /// Returns the driver's major and minor version.
    pub(super) fn driver_version(&self) -> Option<(u32, u32)> {
        let mut parts = str::from_utf8(self.attribute(b"_client_version")?).ok()?.split('.');
        Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
    }

    fn attribute(&self, wanted: &[u8]) -> Option<&[u8]> {
        let mut rest = ParseBuf(&self.attributes);
        std::iter::from_fn(|| Some((rest.checked_eat_lenenc_str()?, rest.checked_eat_lenenc_str()?)))
            .find_map(|(name, value)| (name == wanted).then_some(value))
    }
}

/// Parses a request to switch the authentication method. Returns the method and its nonce.
pub(crate) fn auth_switch(content: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut rest = ParseBuf(content.strip_prefix(&[0xFE])?);
    let method = until_nul(&mut rest);
    Some((method, rest.0.get(..20).unwrap_or(rest.0)))
}
