//! Tests of the backup store, in a directory, on MinIO, on Azurite and on a mock.

mod catalog;
mod contract;
mod damage;
mod format;
mod mock;
mod refusals;
mod retention;
mod services;
mod support;
