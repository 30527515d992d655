//! Checks of the manual that need no database server.

mod coverage;
mod examples;
mod links;
mod names;
mod quotes;
mod schema;
mod syntax;
mod test_names;
mod translation;
