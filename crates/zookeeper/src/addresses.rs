//! Server names that resolve to several addresses.
//!
//! The client tries the addresses of a name one by one and gives up the server if the first one
//! does not respond. So the address that answers first is added as a separate server before the
//! name.

use std::net::SocketAddr;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

/// How long to wait for one of a name's addresses to answer.
const PATIENCE: Duration = Duration::from_secs(1);

/// Adds these addresses to the hosts of a connect string. `servers` are the parsed hosts.
pub(super) async fn answering_first(hosts: &str, servers: Vec<(String, u16)>) -> String {
    let names = hosts.split(',').zip(servers);
    let names = names.map(|(text, (host, port))| async move {
        let addresses = lookup_host((host.as_str(), port)).await;
        let addresses: Vec<SocketAddr> = addresses.map(Iterator::collect).unwrap_or_default();
        if addresses.len() < 2 {
            return text.to_owned();
        }
        match timeout(PATIENCE, first(addresses)).await {
            Ok(Some(address)) => format!("{address},{text}"),
            Ok(None) | Err(_) => text.to_owned(),
        }
    });
    join_all(names).await.join(",")
}

/// Whether the server accepts a connection in this time, not counting the lookup of its name.
pub(super) async fn accepts_within((host, port): &(String, u16), time: Duration) -> bool {
    let Ok(Ok(addresses)) = timeout(PATIENCE / 2, lookup_host((host.as_str(), *port))).await else {
        return false;
    };
    matches!(timeout(time, first(addresses.collect())).await, Ok(Some(_)))
}

async fn first(addresses: Vec<SocketAddr>) -> Option<SocketAddr> {
    let attempts = addresses.into_iter().map(|address| async move {
        let connected = TcpStream::connect(address).await;
        connected.is_ok().then_some(address)
    });
    let mut attempts: FuturesUnordered<_> = attempts.collect();
    while let Some(attempt) = attempts.next().await {
        if attempt.is_some() {
            return attempt;
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_address_that_answers_is_found_among_others() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let answering = listener.local_addr().unwrap();
        // No process listens on this address.
        let refusing = SocketAddr::from(([127, 0, 0, 1], 1));
        assert_eq!(first(vec![refusing, answering]).await, Some(answering));
        assert_eq!(first(vec![refusing]).await, None);
    }

    #[tokio::test]
    async fn names_with_one_address_stay_as_they_are() {
        let hosts = "127.0.0.1:1,[::1]:2,127.0.0.1";
        let servers = vec![
            ("127.0.0.1".to_owned(), 1),
            ("::1".to_owned(), 2),
            ("127.0.0.1".to_owned(), 2181),
        ];
        assert_eq!(answering_first(hosts, servers).await, hosts);
    }
}
