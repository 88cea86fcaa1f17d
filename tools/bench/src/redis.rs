//! Redis or Valkey as a load target. Its synced `SET` is the limit for a durable write.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use environment::Socket;
use load::{Item, Target};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::dynamodb::DEADLINE;
use crate::http::Endpoint;

const ONLY_SET: &str = "only SET is compared";

/// A client with a connection of its own.
#[derive(Debug, Clone)]
pub(crate) struct Setter {
    endpoint: Endpoint,
    /// `None` before the first request and after an error.
    socket: Arc<Mutex<Option<Socket>>>,
}

impl Setter {
    pub(crate) fn new(endpoint: &Endpoint) -> Self {
        Self {
            endpoint: endpoint.clone(),
            socket: Arc::default(),
        }
    }

    async fn set(&self, (key, value): Item) -> io::Result<()> {
        let mut kept = self.socket.lock().await;
        let mut socket = match kept.take() {
            Some(socket) => socket,
            None => self.endpoint.connect().await?,
        };
        let mut request = b"*3\r\n$3\r\nSET\r\n".to_vec();
        for part in [key, value] {
            request.extend(format!("${}\r\n", part.len()).bytes());
            request.extend_from_slice(&part);
            request.extend(b"\r\n");
        }
        socket.write_all(&request).await?;
        let mut answer = [0; 5];
        socket.read_exact(&mut answer).await?;
        if &answer != b"+OK\r\n" {
            return Err(io::Error::other(String::from_utf8_lossy(&answer)));
        }
        *kept = Some(socket);
        Ok(())
    }
}

impl Target for Setter {
    type Error = String;

    fn reason(error: &String) -> String {
        error.clone()
    }

    async fn put(&self, item: Item) -> Result<(), String> {
        let answer = timeout(DEADLINE, self.set(item)).await;
        let answer = answer.map_err(|_| "no response".to_owned())?;
        answer.map_err(|error| error.to_string())
    }

    async fn get(&self, _: Bytes) -> Result<bool, String> {
        Err(ONLY_SET.to_owned())
    }

    async fn transact_get(&self, _: Vec<Bytes>) -> Result<bool, String> {
        Err(ONLY_SET.to_owned())
    }

    async fn transact_put(&self, _: Vec<Item>) -> Result<(), String> {
        Err(ONLY_SET.to_owned())
    }

    async fn put_many(&self, _: Vec<Item>) -> Result<(), String> {
        Err(ONLY_SET.to_owned())
    }
}
