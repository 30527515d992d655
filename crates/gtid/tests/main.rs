//! The crate's integration tests, linked as one executable. Every file in this directory must be listed here.

mod model;
mod server_oracle;
mod text;
