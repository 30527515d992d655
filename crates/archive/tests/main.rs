//! Tests of the backup store.
