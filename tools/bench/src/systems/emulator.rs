//! Dynoxide, an emulator of DynamoDB for tests: one process, with its data in memory.

use std::path::Path;
use std::process::Command;

use super::create_items;
use crate::Failure;
use crate::http::Endpoint;
use crate::server::{Server, free_port};

pub(crate) struct Emulator {
    server: Server,
    address: Endpoint,
}

impl Emulator {
    pub(crate) async fn start(program: &Path, directory: &Path) -> Result<Self, Failure> {
        let port = free_port()?;
        let mut command = Command::new(program);
        command.args(["--port", &port.to_string()]);
        let mut server = Server::start("dynoxide", command, directory)?;
        let address = Endpoint::plain(&format!("127.0.0.1:{port}"));
        create_items(&mut server, &address).await?;
        Ok(Self { server, address })
    }

    pub(crate) fn address(&self) -> &Endpoint {
        &self.address
    }

    pub(crate) fn pids(&self) -> Vec<u32> {
        vec![self.server.pid()]
    }

    pub(crate) fn check(&mut self) -> Result<(), Failure> {
        self.server.check()
    }
}
