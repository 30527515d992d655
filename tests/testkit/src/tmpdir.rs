//! A separate file system for a server's `tmpdir`, which a test can fill.

use crate::disk::{self, run};
use crate::{LocalCluster, Node};
use anyhow::{Result, ensure};
use std::path::PathBuf;
use std::process::Command;

impl LocalCluster {
    /// Moves a node's `tmpdir` to a file system of its own, before its server starts. Requires root.
    ///
    /// # Errors
    /// The file system cannot be mounted.
    pub fn mount_tmpdir(&self, index: usize) -> Result<()> {
        let dir = mount_point(&self.node(index)?);
        std::fs::create_dir(&dir)?;
        run(Command::new("mount").args(["-t", "tmpfs", "-o", "size=256m", "tmpfs"]).arg(&dir))?;
        self.set_server_option(index, "tmpdir", Some(&dir.to_string_lossy()))
    }
}

pub(crate) fn fill(node: &Node) -> Result<()> {
    let dir = mount_point(node);
    ensure!(dir.exists(), "the tmpdir of {} has no file system of its own", node.name);
    disk::fill(&dir)
}

pub(crate) fn free(node: &Node) -> Result<()> {
    disk::free(&mount_point(node))
}

fn mount_point(node: &Node) -> PathBuf {
    node.dir.join("tmp-disk")
}
