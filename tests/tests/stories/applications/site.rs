//! WordPress or MediaWiki under PHP's built-in web server.

use super::stage::Stage;
use anyhow::{Context, Result, ensure};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::process::Child;
use tokio::time::timeout;
use xenon_tests::HEALS;

/// The server listens on a node's loopback address, which no other test uses.
const HTTP_PORT: u16 = 8080;

#[derive(Debug, Clone, Copy)]
pub(super) enum Application {
    WordPress,
    MediaWiki,
}

impl Application {
    pub(super) fn schema(self) -> &'static str {
        match self {
            Self::WordPress => "app_blog",
            Self::MediaWiki => "app_wiki",
        }
    }

    /// Returns a query with one row for each stored post or edit.
    pub(super) fn stored_texts(self) -> &'static str {
        match self {
            Self::WordPress => "SELECT post_title FROM app_blog.wp_posts WHERE post_status = 'publish'",
            Self::MediaWiki => {
                "SELECT comment_text FROM app_wiki.revision JOIN app_wiki.revision_comment_temp \
                 ON revcomment_rev = rev_id JOIN app_wiki.comment ON comment_id = revcomment_comment_id"
            }
        }
    }

    pub(super) fn is_complete(self, page: &str) -> bool {
        let has_content = match self {
            Self::WordPress => page.contains("Xenon test site") && page.matches("Text of ").count() == 3,
            Self::MediaWiki => page.contains("Text of <a") && page.contains("Category:Edited"),
        };
        has_content && page.contains("</html>")
    }

    fn router(self) -> &'static str {
        match self {
            Self::WordPress => "wordpress/router.php",
            Self::MediaWiki => "mediawiki/router.php",
        }
    }
}

pub(super) struct Response {
    pub(super) status: u16,
    pub(super) body: String,
}

impl Response {
    /// MediaWiki's API also reports errors with status 200.
    pub(super) fn is_acknowledgement(&self) -> bool {
        self.status == 200 && (self.body.ends_with("Success") || self.body.contains(r#""result":"Success""#))
    }

    pub(super) fn summary(&self) -> String {
        format!("status {}: {:.400}", self.status, self.body.replace('\n', " "))
    }
}

/// A web server that handles one request at a time, and uses the write port of one node.
pub(super) struct Site {
    pub(super) application: Application,
    pub(super) node: usize,
    address: SocketAddr,
    log: PathBuf,
    _server: Child,
}

impl Site {
    pub(super) async fn start(
        stage: &Stage,
        unpacked: &Path,
        application: Application,
        node: usize,
    ) -> Result<Self> {
        let address = SocketAddr::from((stage.node(node)?.address, HTTP_PORT));
        let scratch = stage.create_dir(&format!("site{node}"))?;
        let log = scratch.join("errors.log");
        std::fs::write(&log, "")?;
        let mut command = stage.interpreter("php", node, application.schema())?;
        command.env("APPLICATIONS", unpacked).env("SCRATCH", scratch);
        command.args(["-d", "opcache.enable=1", "-d", "allow_url_fopen=0", "-d", "display_errors=0"]);
        command.args(["-d", "log_errors=1", "-d", &format!("error_log={}", log.display())]);
        command.args(["-q", "-S", &address.to_string(), application.router()]);
        let server = command.stdin(Stdio::null()).spawn()?;
        let listens = async || TcpStream::connect(address).await.ok();
        stage.story.cluster.wait_until(HEALS, "PHP listens", listens).await?;
        Ok(Self { application, node, address, log, _server: server })
    }

    /// Creates the tables through the port, and stores a first text.
    pub(super) async fn install(&self) -> Result<()> {
        for path in ["/install", "/write?text=installed"] {
            let response = self.get(path).await?;
            ensure!(response.is_acknowledgement(), "{path}: {}\n{:?}", response.body, self.logged_errors()?);
        }
        Ok(())
    }

    pub(super) async fn get(&self, path: &str) -> Result<Response> {
        let exchange = async {
            let mut stream = TcpStream::connect(self.address).await?;
            stream
                .write_all(format!("GET {path} HTTP/1.0\r\nHost: {}\r\n\r\n", self.address).as_bytes())
                .await?;
            let mut text = String::new();
            stream.read_to_string(&mut text).await?;
            anyhow::Ok(text)
        };
        let text = timeout(HEALS, exchange).await.with_context(|| format!("no response to {path}"))??;
        let (head, body) = text.split_once("\r\n\r\n").context("a response with a head")?;
        let status = head.split(' ').nth(1).context("a status")?.parse()?;
        Ok(Response { status, body: body.to_owned() })
    }

    /// Returns the logged errors. Both applications hide many database errors from their visitors.
    pub(super) fn logged_errors(&self) -> Result<Vec<String>> {
        let log = std::fs::read(&self.log)?;
        let log = String::from_utf8_lossy(&log);
        let is_stack_frame = |line: &str| line.starts_with('#');
        let errors = log.lines().filter(|line| {
            line.to_lowercase().contains("error") && !is_stack_frame(line) && !line.contains("PHP Deprecated")
        });
        Ok(errors.map(|line| format!("{:?} logged {line:.300}", self.application)).collect())
    }
}
