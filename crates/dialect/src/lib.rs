//! Server differences.
