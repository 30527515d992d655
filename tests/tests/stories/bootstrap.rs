//! Nodes that initialize their own data, and clusters that start from a backup store. If the tests run as root, the agents
//! run as in a container: as a user without a passwd entry or a home, on data directories that belong to root.

mod application;
mod initialize;
mod restore;

use crate::unprivileged_agent::public_copy;
use anyhow::Result;
use serde_json::json;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::Path;
use tempfile::TempDir;
use xenon_options::{option_file, option_name};
use xenon_testkit::{Flavor, LocalCluster, Options};
use xenon_tests::{Story, configure, options_of};

const USER: u32 = 54_321;
const AGENT_PASSWORD: &str = "it's \"odd\"; #\\ -- pässword-of-the-agent \\";

/// Nodes with empty volumes and without the recommended options. The test's administrator is `bootstrap.admin-user`.
struct NewNodes {
    story: Story,
    /// The copies that an unprivileged agent runs.
    programs: Option<TempDir>,
}

impl NewNodes {
    fn unprivileged(flavor: Flavor, nodes: usize) -> Result<Self> {
        let (mut options, programs) = (options_of(flavor, nodes)?, tempfile::tempdir()?);
        if programs.path().metadata()?.uid() != 0 {
            return Self::create(options, None);
        }
        (options.base, options.bins) = public_copy(programs.path(), &options.base, &options.bins)?;
        options.user = Some(USER);
        let missing = ["HOME", "TMPDIR", "PATH"];
        options.environment.extend(missing.map(|name| (name.to_owned(), "/nonexistent".to_owned())));
        Self::create(options, Some(programs))
    }

    fn create(mut options: Options, programs: Option<TempDir>) -> Result<Self> {
        options.agent_keys.push(("bootstrap".to_owned(), "initialize".to_owned(), true.into()));
        options.server_lines.push("lower_case_table_names=1".to_owned());
        let nodes = Self { story: Story::without_clients(LocalCluster::create(options)?)?, programs };
        let cluster = &nodes.story.cluster;
        configure(cluster, "mysql.socket", |_, node| json!(node.socket()))?;
        nodes.set("mysql.admin", "xenon")?;
        nodes.set("mysql.passwd", AGENT_PASSWORD)?;
        nodes.set("bootstrap.admin-user", &cluster.accounts().admin.user)?;
        nodes.set("bootstrap.admin-passwd", &cluster.accounts().admin.password)?;
        let recommended = option_file(cluster.base().template()).map(|setting| setting.name);
        let supplied: Vec<_> = recommended.chain(["server_id", "report_host", "port", "relay_log"]).collect();
        for (index, node) in cluster.nodes().iter().enumerate() {
            let text = fs::read_to_string(node.defaults_file())?;
            let own =
                text.split_inclusive('\n').filter(|line| !supplied.contains(&option_name(line).as_str()));
            fs::write(node.defaults_file(), own.collect::<String>())?;
            nodes.replace_volume(index)?;
        }
        Ok(nodes)
    }

    fn set(&self, key: &str, value: &str) -> Result<()> {
        configure(&self.story.cluster, key, |_, _| value.into())
    }

    /// Kills a node, and empties its data and state directories.
    fn replace_volume(&self, index: usize) -> Result<()> {
        self.story.cluster.kill_node(index)?;
        let node = self.story.cluster.node(index)?;
        for dir in [node.data(), node.meta()] {
            if dir.exists() {
                fs::remove_dir_all(&dir)?;
            }
            self.create_volume(&dir)?;
        }
        if self.programs.is_some() {
            fs::create_dir(node.data().join("lost+found"))?;
            fs::set_permissions(node.data().join("lost+found"), PermissionsExt::from_mode(0o700))?;
        }
        Ok(())
    }

    fn create_volume(&self, dir: &Path) -> Result<()> {
        fs::create_dir(dir)?;
        self.apply_fs_group(dir)
    }

    /// Changes groups and modes as the kubelet does when it mounts a volume.
    fn apply_fs_group(&self, path: &Path) -> Result<()> {
        chown(path, None, self.programs.is_some().then_some(USER))?;
        let added = if path.is_dir() { 0o2770 } else { 0o660 };
        fs::set_permissions(path, PermissionsExt::from_mode(path.metadata()?.mode() | added))?;
        fs::read_dir(path).into_iter().flatten().try_for_each(|entry| self.apply_fs_group(&entry?.path()))
    }
}
