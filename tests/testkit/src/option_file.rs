//! Changes the option file of a single node. The change takes effect when its server starts.

use crate::LocalCluster;
use anyhow::Result;
use std::fs;

impl LocalCluster {
    /// Sets an option, or removes it with `None`. `name` must be spelled as in the file.
    ///
    /// # Errors
    /// The file cannot be read or written.
    pub fn set_server_option(&self, index: usize, name: &str, value: Option<&str>) -> Result<()> {
        let file = self.node(index)?.defaults_file();
        let prefix = format!("{name}=");
        let mut lines: Vec<String> = fs::read_to_string(&file)?.lines().map(str::to_owned).collect();
        lines.retain(|line| !line.starts_with(&prefix));
        lines.extend(value.map(|value| format!("{prefix}{value}")));
        Ok(fs::write(file, lines.join("\n") + "\n")?)
    }
}
