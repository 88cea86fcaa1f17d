//! A client of HTTP/1.1. It costs the machine as little as possible, because the servers run on
//! the same one.

use std::io;

use environment::Socket;
use tls::Trust;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::signature::Signer;

/// What most responses need: ten items as JSON, and headers.
const BUFFER_BYTES: usize = 8 << 10;

/// A server's port on loopback.
#[derive(Debug, Clone)]
pub(crate) struct Endpoint {
    pub(crate) address: String,
    /// `None` for plaintext.
    pub(crate) trust: Option<Trust>,
}

impl Endpoint {
    pub(crate) fn plain(address: &str) -> Self {
        Self {
            address: address.to_owned(),
            trust: None,
        }
    }

    pub(crate) async fn connect(&self) -> io::Result<Socket> {
        let stream = TcpStream::connect(&self.address).await?;
        stream.set_nodelay(true)?;
        match &self.trust {
            Some(trust) => trust.secure(Socket::new(stream), "localhost").await,
            None => Ok(Socket::new(stream)),
        }
    }
}

/// A connection for DynamoDB's protocol.
#[derive(Debug)]
pub(crate) struct Connection {
    endpoint: Endpoint,
    signer: Signer,
    /// `None` before the first request and after an error.
    socket: Option<Socket>,
}

impl Connection {
    pub(crate) fn new(endpoint: Endpoint) -> Self {
        Self {
            endpoint,
            signer: Signer::new(),
            socket: None,
        }
    }

    pub(crate) async fn open(&mut self) -> io::Result<()> {
        self.socket = Some(self.endpoint.connect().await?);
        Ok(())
    }

    /// Sends a request and returns the body of the response. Any status except 200 is an error.
    pub(crate) async fn call(&mut self, operation: &str, body: &str) -> Result<Vec<u8>, String> {
        let to_text = |error: io::Error| error.to_string();
        let mut socket = match self.socket.take() {
            Some(socket) => socket,
            None => self.endpoint.connect().await.map_err(to_text)?,
        };
        let request = self.signer.request(&self.endpoint.address, operation, body);
        socket
            .write_all(request.as_bytes())
            .await
            .map_err(to_text)?;
        socket.flush().await.map_err(to_text)?;
        let mut received = Vec::with_capacity(BUFFER_BYTES);
        loop {
            let count = socket.read_buf(&mut received).await.map_err(to_text)?;
            if count == 0 {
                return Err("the connection was closed".to_owned());
            }
            if let Some((is_success, start)) = response(&received) {
                self.socket = Some(socket);
                let body = received.split_off(start);
                return if is_success {
                    Ok(body)
                } else {
                    Err(exception(&body))
                };
            }
        }
    }
}

/// Whether a response has status 200, and the start of its body. `None` until all of it has
/// arrived.
fn response(received: &[u8]) -> Option<(bool, usize)> {
    let head = received.windows(4).position(|end| end == b"\r\n\r\n")?;
    let text = str::from_utf8(&received[..head]).ok()?;
    let mut lines = text.lines();
    let is_success = lines.next()?.split(' ').nth(1)? == "200";
    let length = lines.find_map(|line| {
        let (name, value) = line.split_once(':')?;
        let is_length = name.eq_ignore_ascii_case("content-length");
        is_length.then(|| value.trim().parse::<usize>().ok())?
    })?;
    (received.len() >= head + 4 + length).then_some((is_success, head + 4))
}

/// The exception's name, or the whole body if there is none.
fn exception(body: &[u8]) -> String {
    let text = String::from_utf8_lossy(body);
    let (_, name) = text.split_once('#').unwrap_or_default();
    match name.split_once('"') {
        Some((name, _)) => name.to_owned(),
        None => text.into_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_is_read_once_it_is_complete() {
        let whole = b"HTTP/1.1 400 Bad Request\r\nContent-Length: 3\r\nx: y\r\n\r\nabc";
        assert_eq!(response(whole), Some((false, whole.len() - 3)));
        assert_eq!(response(&whole[..whole.len() - 1]), None);
        assert_eq!(response(&whole[..30]), None);
        let body = br#"{"__type":"com.amazonaws.dynamodb.v20120810#ThrottlingException"}"#;
        assert_eq!(exception(body), "ThrottlingException");
        assert_eq!(exception(b"x"), "x");
    }
}
