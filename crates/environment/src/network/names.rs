//! Looks up host names.
//!
//! The system's resolver blocks, and can't be cancelled. So all callers of a name share one thread,
//! outside the runtime's pool. A name server that hangs then costs one thread for each name, however
//! often the callers give up and try again.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::{Mutex, MutexGuard, PoisonError};

use locks::watch;

type Found = io::Result<Vec<SocketAddr>>;
type Answer = watch::Receiver<Option<Found>>;

/// The addresses of `host:port`. There is no timeout; the caller must add one.
pub async fn look_up(address: &str) -> io::Result<Vec<SocketAddr>> {
    if let Ok(address) = address.parse() {
        return Ok(vec![address]);
    }
    let mut answer = ask(address, |it| Ok(it.to_socket_addrs()?.collect()))?;
    // The thread drops its sender when it has answered.
    while answer.changed().await.is_ok() {}
    match &*answer.borrow() {
        Some(Ok(found)) => Ok(found.clone()),
        Some(Err(error)) => Err(io::Error::new(error.kind(), error.to_string())),
        None => Err(io::Error::other("the look-up has ended without an answer")),
    }
}

fn under_way() -> MutexGuard<'static, BTreeMap<String, Answer>> {
    static UNDER_WAY: Mutex<BTreeMap<String, Answer>> = Mutex::new(BTreeMap::new());
    UNDER_WAY.lock().unwrap_or_else(PoisonError::into_inner)
}

fn ask(address: &str, resolve: impl FnOnce(&str) -> Found + Send + 'static) -> io::Result<Answer> {
    let mut asked = under_way();
    if let Some(answer) = asked.get(address) {
        return Ok(answer.clone());
    }
    let ((sender, answer), name) = (watch::channel(None), address.to_owned());
    let thread = std::thread::Builder::new().name("look-up".to_owned());
    thread.spawn(move || {
        let found = resolve(&name);
        under_way().remove(&name);
        sender.send_replace(Some(found));
    })?;
    asked.insert(address.to_owned(), answer.clone());
    Ok(answer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn callers_share_a_look_up_that_hangs_and_other_names_pass() {
        let (release, released) = std::sync::mpsc::channel();
        let mut first = ask("hung:1", move |_| released.recv().unwrap()).unwrap();
        let again = || ask("hung:1", |_| Ok(Vec::new())).unwrap();
        assert!(again().same_channel(&first));
        assert!(look_up("localhost:1").await.unwrap()[0].ip().is_loopback());
        release.send(Ok(Vec::new())).unwrap();
        first.changed().await.unwrap();
        assert!(!again().same_channel(&first));
    }
}
