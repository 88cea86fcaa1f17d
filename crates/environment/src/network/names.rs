//! Looks up host names.
//!
//! The system's resolver blocks, and can't be cancelled. So all callers of a name share one thread,
//! outside the runtime's pool. A name server that hangs then costs one thread for each name, however
//! often the callers give up and try again.
//!
//! If a look-up fails or is slow, callers get the name's last addresses. So a cluster reconnects
//! without its name server. A slow look-up continues, and its answer serves the next caller.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::time::{Duration, Instant};

use locks::{Mutex, watch};

/// A look-up that takes longer than this is slow.
const SLOW_AFTER: Duration = Duration::from_millis(300);
/// The addresses of this many names are remembered. The oldest answer goes first.
const MOST_NAMES: usize = 4096;

static NAMES: Mutex<Names> = Mutex::new(Names::new());

type Found = io::Result<Vec<SocketAddr>>;

/// The result of [`resolve`].
#[derive(Debug, PartialEq, Eq)]
pub struct Resolved {
    /// The addresses of the name.
    pub addresses: Vec<SocketAddr>,
    /// They are from an earlier look-up, because this one has failed or is slow.
    pub is_stale: bool,
}

struct Names {
    under_way: BTreeMap<String, LookUp>,
    last: BTreeMap<String, LastAnswer>,
}

#[derive(Clone)]
struct LookUp {
    begun: Instant,
    answer: watch::Receiver<Option<Found>>,
}

struct LastAnswer {
    addresses: Vec<SocketAddr>,
    found_at: Instant,
}

/// The addresses of `host:port`. There is no timeout for a new name; the caller must add one.
pub async fn look_up(address: &str) -> io::Result<Vec<SocketAddr>> {
    Ok(resolve(address).await?.addresses)
}

/// Like [`look_up`], but also says whether the name server has given the addresses just now.
pub async fn resolve(address: &str) -> io::Result<Resolved> {
    if let Ok(address) = address.parse() {
        return Ok(Resolved {
            addresses: vec![address],
            is_stale: false,
        });
    }
    resolve_by(address, ask_system).await
}

/// Like [`look_up`] in a new process: it waits for the name server, and uses no earlier answer.
pub async fn look_up_anew(address: &str) -> io::Result<Vec<SocketAddr>> {
    match address.parse() {
        Ok(address) => Ok(vec![address]),
        Err(_) => ask(address, ask_system)?.answer().await,
    }
}

fn ask_system(address: &str) -> Found {
    Ok(address.to_socket_addrs()?.collect())
}

async fn resolve_by(
    address: &str,
    resolver: impl FnOnce(&str) -> Found + Send + 'static,
) -> io::Result<Resolved> {
    let last = NAMES
        .lock()
        .last
        .get(address)
        .map(|it| it.addresses.clone());
    let found = match ask(address, resolver) {
        Ok(asked) if last.is_some() => asked.answer_unless_slow().await,
        Ok(asked) => asked.answer().await,
        Err(error) => Err(error),
    };
    match (found, last) {
        (Ok(addresses), _) => Ok(Resolved {
            addresses,
            is_stale: false,
        }),
        (Err(error), Some(addresses)) => {
            tracing::debug!(address, %error, "can't look up a name, using its last addresses");
            Ok(Resolved {
                addresses,
                is_stale: true,
            })
        }
        (Err(error), None) => Err(error),
    }
}

fn ask(address: &str, resolver: impl FnOnce(&str) -> Found + Send + 'static) -> io::Result<LookUp> {
    let mut names = NAMES.lock();
    if let Some(asked) = names.under_way.get(address) {
        return Ok(asked.clone());
    }
    let (sender, answer) = watch::channel(None);
    let name = address.to_owned();
    let thread = std::thread::Builder::new().name("look-up".to_owned());
    thread.spawn(move || {
        let _busy = pulse::busy(pulse::Work::NameLookUp);
        let found = resolver(&name);
        NAMES.lock().finish(name, &found);
        sender.send_replace(Some(found));
    })?;
    let asked = LookUp {
        begun: Instant::now(),
        answer,
    };
    names.under_way.insert(address.to_owned(), asked.clone());
    Ok(asked)
}

impl Names {
    const fn new() -> Self {
        Self {
            under_way: BTreeMap::new(),
            last: BTreeMap::new(),
        }
    }

    fn finish(&mut self, name: String, found: &Found) {
        self.under_way.remove(&name);
        let Ok(addresses) = found else { return };
        let answer = LastAnswer {
            addresses: addresses.clone(),
            found_at: Instant::now(),
        };
        self.last.insert(name, answer);
        if self.last.len() > MOST_NAMES {
            let oldest = self.last.iter().min_by_key(|(_, it)| it.found_at);
            if let Some(name) = oldest.map(|(name, _)| name.clone()) {
                self.last.remove(&name);
            }
        }
    }
}

impl LookUp {
    async fn answer(mut self) -> Found {
        // The thread drops its sender when it has answered.
        while self.answer.changed().await.is_ok() {}
        match &*self.answer.borrow() {
            Some(Ok(found)) => Ok(found.clone()),
            Some(Err(error)) => Err(io::Error::new(error.kind(), error.to_string())),
            None => Err(io::Error::other("the look-up has ended without an answer")),
        }
    }

    /// The time counts from the look-up's start, so later callers don't wait for a hung one.
    async fn answer_unless_slow(self) -> Found {
        let left = SLOW_AFTER.saturating_sub(self.begun.elapsed());
        tokio::time::timeout(left, self.answer()).await?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(port: u16) -> Vec<SocketAddr> {
        vec![SocketAddr::from(([127, 0, 0, 1], port))]
    }

    #[tokio::test]
    async fn callers_share_a_look_up_that_hangs_and_other_names_pass() {
        let (release, released) = std::sync::mpsc::channel();
        let mut first = ask("hung:1", move |_| released.recv().unwrap())
            .unwrap()
            .answer;
        let again = || ask("hung:1", |_| Ok(Vec::new())).unwrap().answer;
        assert!(again().same_channel(&first));
        assert!(look_up("localhost:1").await.unwrap()[0].ip().is_loopback());
        release.send(Ok(Vec::new())).unwrap();
        first.changed().await.unwrap();
        assert!(!again().same_channel(&first));
    }

    #[tokio::test]
    async fn the_last_addresses_serve_while_look_ups_hang_or_fail() {
        let name = "moving:1";
        let fail = |_: &str| Err(io::Error::other("no name server"));
        let stale = |port| Resolved {
            addresses: at(port),
            is_stale: true,
        };
        assert!(resolve_by(name, fail).await.is_err());
        assert!(!resolve_by(name, |_| Ok(at(1))).await.unwrap().is_stale);

        let (release, released) = std::sync::mpsc::channel();
        let slow = ask(name, move |_| released.recv().unwrap()).unwrap();
        assert_eq!(resolve_by(name, fail).await.unwrap(), stale(1));
        release.send(Ok(at(2))).unwrap();
        slow.answer().await.unwrap();
        assert_eq!(resolve_by(name, fail).await.unwrap(), stale(2));
    }

    #[test]
    fn the_oldest_of_too_many_names_is_forgotten() {
        let mut names = Names::new();
        for number in 0..=MOST_NAMES {
            names.finish(number.to_string(), &Ok(at(1)));
        }
        assert_eq!(names.last.len(), MOST_NAMES);
        assert!(!names.last.contains_key("0"));
    }
}
