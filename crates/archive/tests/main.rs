//! Tests of the backup store, in a directory and on MinIO.

mod catalog;
mod contract;
mod damage;
mod format;
mod refusals;
mod retention;
mod support;
