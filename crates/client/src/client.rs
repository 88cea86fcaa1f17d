//! The client and its operations on single items.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use api::v1::operation::Kind as OperationKind;
use api::v1::operation_result::Kind as ResultKind;
use api::{convert, deadline, v1};
use bytes::Bytes;
use environment::{Clock, Environment};
use model::{Condition, RequestId, limits};

use crate::address::Address;
use crate::retry::{Attempt, call};
use crate::retry_policy::{History, Kind};
use crate::routers::Routers;
use crate::{Error, Security};

/// The consistency of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Consistency {
    /// Any available replica answers, possibly with an older state. The default, and the cheapest.
    #[default]
    Eventual,
    /// Linearizable: the read sees every write that was confirmed before it started.
    Strong,
}

impl Consistency {
    /// Strong if the caller asked for a consistent read, else eventual.
    pub fn strong_if(consistent: bool) -> Self {
        if consistent {
            Self::Strong
        } else {
            Self::Eventual
        }
    }
}

/// An item as returned by a read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Item {
    /// Its value.
    pub value: Bytes,
    /// Increases with every change of the key, including deletion, and is never reused for that
    /// key.
    pub version: u64,
}

/// The options of a client.
#[derive(Debug, Clone)]
pub struct Options {
    /// The deadline for reads and writes of items, for all attempts together. At most
    /// [`limits::MAX_DATA_DEADLINE_MILLIS`]; larger values are reduced to it.
    pub data_timeout: Duration,
    /// The deadline for operations on tables and for the cluster's status, for all attempts
    /// together.
    pub admin_timeout: Duration,
    /// The number of connections per router, used in turn. One connection carries hundreds of
    /// concurrent requests, but a router processes each connection on one core at a time. More
    /// connections help clients that send tens of thousands of requests per second.
    pub connections: usize,
    /// Whether concurrent operations on a connection share one stream, which costs much less than a
    /// separate call for each. On by default; turning it off is useful for comparisons.
    pub streams: bool,
    /// The clock and the network.
    pub environment: Environment,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            data_timeout: deadline::DEFAULT_DATA,
            admin_timeout: deadline::DEFAULT_ADMIN,
            connections: 1,
            streams: true,
            environment: Environment::default(),
        }
    }
}

/// A client of one cluster. Clones share connections and identity. See the [crate's
/// documentation](crate).
#[derive(Debug, Clone)]
pub struct Client {
    shared: Arc<Shared>,
    data_timeout: Duration,
    admin_timeout: Duration,
    retries_overload: bool,
}

#[derive(Debug)]
struct Shared {
    routers: Routers,
    clock: Arc<dyn Clock>,
    /// Identifies this client in the ids of its writes.
    id: u64,
    writes: AtomicU64,
}

impl Client {
    /// Creates a client with the default [`Options`]. Addresses have the form `http://host:port`,
    /// `https://host:port` or `host:port`. The client uses the first one as long as that router is available. It connects
    /// when the first request is sent.
    pub fn connect<A: AsRef<str>>(addresses: impl IntoIterator<Item = A>) -> Result<Self, Error> {
        Self::with_options(addresses, &Options::default())
    }

    /// Creates a client with the given options.
    pub fn with_options<A: AsRef<str>>(
        addresses: impl IntoIterator<Item = A>,
        options: &Options,
    ) -> Result<Self, Error> {
        Self::with_security(addresses, options, &Security::default())
    }

    /// Creates a client for a cluster with TLS or access keys.
    pub fn with_security<A: AsRef<str>>(
        addresses: impl IntoIterator<Item = A>,
        options: &Options,
        security: &Security,
    ) -> Result<Self, Error> {
        let addresses = addresses
            .into_iter()
            .map(|address| Address::parse(address.as_ref().trim(), security.trust.is_some()))
            .collect::<Result<Vec<_>, _>>()?;
        if addresses.is_empty() {
            return Err(Error::InvalidAddress {
                address: String::new(),
                why: "none is given".to_owned(),
            });
        }
        Ok(Self {
            shared: Arc::new(Shared {
                routers: Routers::new(
                    addresses,
                    options.connections,
                    options.streams,
                    &options.environment.network,
                    security,
                ),
                clock: Arc::clone(&options.environment.clock),
                id: rand::random(),
                writes: AtomicU64::new(0),
            }),
            data_timeout: options.data_timeout.min(MAX_DATA_TIMEOUT),
            admin_timeout: options.admin_timeout.min(MAX_ADMIN_TIMEOUT),
            retries_overload: true,
        })
    }

    /// Returns the same client with a different deadline for each of its requests.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self {
            data_timeout: timeout.min(MAX_DATA_TIMEOUT),
            admin_timeout: timeout.min(MAX_ADMIN_TIMEOUT),
            ..self.clone()
        }
    }

    /// Returns the same client, but it reports `OVERLOADED` at once, with the pause that the router
    /// asks for. A caller can then wait for longer than a deadline, and each of its attempts has a
    /// whole one. The client still retries a write that may have been applied.
    #[must_use]
    pub fn without_overload_retries(&self) -> Self {
        Self {
            retries_overload: false,
            ..self.clone()
        }
    }

    /// Reads an item. Returns `None` if it does not exist.
    pub async fn get(
        &self,
        table: &str,
        key: impl Into<Bytes>,
        consistency: Consistency,
    ) -> Result<Option<Item>, Error> {
        let message = v1::GetRequest {
            table: table.to_owned(),
            key: key.into(),
            consistent: consistency == Consistency::Strong,
        };
        let answer = self.operate(
            Kind::Read,
            OperationKind::Get(message),
            |answer| match answer {
                ResultKind::Get(answer) => Some(answer),
                _ => None,
            },
        );
        Ok(item_of(answer.await?))
    }

    /// Writes an item, whether it exists or not, and returns its new version.
    pub async fn put(
        &self,
        table: &str,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
    ) -> Result<u64, Error> {
        self.put_if(table, key, value, Condition::Always).await
    }

    /// Writes an item if the condition holds for the current item, and returns its new version.
    ///
    /// [`Reason::ConditionFailed`](crate::Reason::ConditionFailed) means that the condition does
    /// not hold and nothing was written.
    pub async fn put_if(
        &self,
        table: &str,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
        condition: Condition,
    ) -> Result<u64, Error> {
        self.send_put(self.put_request(table, key.into(), value.into(), &condition)?)
            .await
    }

    /// Like [`Client::put_if`], for an item that expires. The cluster deletes it five minutes after
    /// that time, or later. Until then it can be read. A put without an expiry clears it.
    pub async fn put_expiring(
        &self,
        table: &str,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
        condition: Condition,
        expires: SystemTime,
    ) -> Result<u64, Error> {
        let since_epoch = expires
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default();
        self.send_put(v1::PutRequest {
            expires: since_epoch.as_secs().max(1),
            ..self.put_request(table, key.into(), value.into(), &condition)?
        })
        .await
    }

    async fn send_put(&self, message: v1::PutRequest) -> Result<u64, Error> {
        let answer = self.operate(
            Kind::Write,
            OperationKind::Put(message),
            |answer| match answer {
                ResultKind::Put(answer) => Some(answer.version),
                _ => None,
            },
        );
        answer.await
    }

    /// Deletes an item. Succeeds if it does not exist.
    pub async fn delete(&self, table: &str, key: impl Into<Bytes>) -> Result<(), Error> {
        self.delete_if(table, key, Condition::Always).await
    }

    /// Deletes an item if the condition holds for the current item.
    ///
    /// [`Reason::ConditionFailed`](crate::Reason::ConditionFailed) means that the condition does
    /// not hold and nothing was deleted.
    pub async fn delete_if(
        &self,
        table: &str,
        key: impl Into<Bytes>,
        condition: Condition,
    ) -> Result<(), Error> {
        let message = v1::DeleteRequest {
            table: table.to_owned(),
            key: key.into(),
            condition: convert::condition_message(&condition)?,
            request_id: Some(self.next_request_id().into()),
        };
        let answer = self.operate(
            Kind::Write,
            OperationKind::Delete(message),
            |answer| match answer {
                ResultKind::Delete(_) => Some(()),
                _ => None,
            },
        );
        answer.await
    }

    /// Builds a put with its id. Rejects a value that is too large, before it reaches the limit for
    /// messages.
    pub(crate) fn put_request(
        &self,
        table: &str,
        key: Bytes,
        value: Bytes,
        condition: &Condition,
    ) -> Result<v1::PutRequest, Error> {
        Ok(v1::PutRequest {
            expires: 0,
            table: table.to_owned(),
            key: convert::key(key)?.partition,
            value: convert::value(value)?,
            condition: convert::condition_message(condition)?,
            request_id: Some(self.next_request_id().into()),
        })
    }

    fn next_request_id(&self) -> RequestId {
        RequestId {
            client: self.shared.id,
            sequence: self.shared.writes.fetch_add(1, Ordering::Relaxed),
            issued_millis: self.shared.clock.now().wall_millis,
        }
    }

    pub(crate) fn data_timeout(&self) -> Duration {
        self.data_timeout
    }

    /// The addresses of its routers, for messages.
    pub fn addresses(&self) -> String {
        self.routers().addresses()
    }

    pub(crate) fn routers(&self) -> &Routers {
        &self.shared.routers
    }

    /// The history of a new request.
    pub(crate) fn history(&self, kind: Kind) -> History {
        let mut history = History::new(kind, self.routers().len());
        history.retries_overload = self.retries_overload;
        history
    }

    pub(crate) async fn admin<T, F, A>(&self, kind: Kind, send: F) -> Result<T, Error>
    where
        F: Fn(Attempt) -> A,
        A: Future<Output = Result<tonic::Response<T>, tonic::Status>>,
    {
        let answered = call(self, kind, self.admin_timeout, send).await?;
        Ok(answered.answer)
    }
}

const MAX_DATA_TIMEOUT: Duration = Duration::from_millis(limits::MAX_DATA_DEADLINE_MILLIS);
/// A year. The deadline for `Duration::MAX` could not be computed.
const MAX_ADMIN_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 60 * 60);

pub(crate) fn item_of(answer: v1::GetResponse) -> Option<Item> {
    answer.found.then_some(Item {
        value: answer.value,
        version: answer.version,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_timeout_may_be_endless() {
        let client = Client::connect(["127.0.0.1:1"]).unwrap();
        let answer = client.with_timeout(Duration::MAX).list_tables().await;
        assert!(matches!(answer, Err(Error::Unreachable { .. })));
    }
}
