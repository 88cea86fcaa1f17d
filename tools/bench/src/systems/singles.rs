//! The systems that are a single process.

use std::path::Path;
use std::process::Command;

use super::Service;
use crate::Failure;
use crate::dynamodb::{item, key};
use crate::http::Endpoint;
use crate::points::ITEM_BYTES;
use crate::server::{Server, free_port};

impl Service {
    /// `minidynamo dev`, with its data on disk.
    pub(crate) async fn dev(program: &Path, directory: &Path, nodes: u32) -> Result<Self, Failure> {
        let mut command = Command::new(program);
        command.args(["dev", "--port", "0", "--nodes", &nodes.to_string()]);
        command.arg("--data-dir").arg(directory.join("data"));
        Self::ready(Server::start("dev", command, directory)?).await
    }

    /// `minidynamo local -inMemory`.
    pub(crate) async fn local(program: &Path, directory: &Path) -> Result<Self, Failure> {
        let mut command = Command::new(program);
        command.args(["local", "-inMemory", "-port", "0"]);
        Self::ready(Server::start("local", command, directory)?).await
    }

    /// Dynoxide, an emulator of DynamoDB, with its data in memory.
    pub(crate) async fn dynoxide(program: &Path, directory: &Path) -> Result<Self, Failure> {
        let port = free_port()?;
        let mut command = Command::new(program);
        command.args(["--host", "127.0.0.1", "--port", &port.to_string()]);
        Self::listening(Server::start("dynoxide", command, directory)?, port).await
    }

    /// nginx, which answers every request with the same item.
    pub(crate) async fn nginx(program: &Path, directory: &Path) -> Result<Self, Failure> {
        let port = free_port()?;
        let item = item(key("user0000000000", 0), ITEM_BYTES);
        let configuration = format!(
            r#"daemon off; master_process off; pid nginx.pid;
            events {{ worker_connections 1024; }}
            http {{
                access_log off; keepalive_requests 1000000000;
                client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .;
                uwsgi_temp_path .; scgi_temp_path .;
                default_type application/x-amz-json-1.0;
                server {{ listen 127.0.0.1:{port}; return 200 '{{"Item":{{{item}}}}}'; }}
            }}"#
        );
        crate::write(&directory.join("nginx.conf"), &configuration)?;
        let mut command = Command::new(program);
        command.args(["-e", "stderr", "-c", "nginx.conf", "-p"]);
        command.arg(directory);
        Self::listening(Server::start("nginx", command, directory)?, port).await
    }

    /// Redis or Valkey, which syncs its log before it confirms a write, and never rewrites it.
    pub(crate) async fn redis(program: &Path, directory: &Path) -> Result<Self, Failure> {
        let port = free_port()?;
        let mut command = Command::new(program);
        command.args(["--bind", "127.0.0.1", "--port", &port.to_string()]);
        command.args(["--appendonly", "yes", "--appendfsync", "always"]);
        command.args(["--save", "", "--auto-aof-rewrite-percentage", "0"]);
        command.args(["--logfile", "/dev/stderr"]);
        command.arg("--dir").arg(directory);
        Self::listening(Server::start("redis", command, directory)?, port).await
    }

    async fn ready(mut server: Server) -> Result<Self, Failure> {
        Ok(Self {
            endpoints: vec![Endpoint::plain(&server.nth_address(1).await?)],
            servers: vec![server],
        })
    }

    async fn listening(mut server: Server, port: u16) -> Result<Self, Failure> {
        let endpoint = Endpoint::plain(&format!("127.0.0.1:{port}"));
        server.until(async || endpoint.connect().await.ok()).await?;
        Ok(Self {
            endpoints: vec![endpoint],
            servers: vec![server],
        })
    }
}
