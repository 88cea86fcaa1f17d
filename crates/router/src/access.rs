//! Who may use a router.
//!
//! A front end finds out which access key a request has, and begins a [`Visit`] for it. The
//! database's [gate](crate::database::gate) checks the key's rights when an operation opens a table.
//!
//! | part | does |
//! |---|---|
//! | [`keyring`] | holds the access keys, which can change while the router runs |
//! | [`limits`] | limits the rate of a key |
//! | [`visit`] | holds the key of one operation, and what the audit log says about it |
//! | [`audit`] | writes the audit log |
//! | [`insecure`] | counts the clients that only `--insecure-listen` lets in |

pub(crate) mod audit;
pub(crate) mod insecure;
pub(crate) mod keyring;
pub(crate) mod limits;
pub(crate) mod visit;

use std::net::SocketAddr;
use std::sync::Arc;

use api::Reason;
use coordination::records::RouterSecurity;
use environment::Connection;

use self::audit::{AuditLog, Entry, Outcome};
use self::keyring::Keyring;
#[cfg(doc)]
use self::visit::Visit;
use crate::database::Database;
use crate::metrics::Kind;

/// The error for a request in plaintext.
pub(crate) const USE_TLS: &str = "this port needs TLS: use an address that begins with https://, \
                                  and trust the cluster's ca.pem";

/// Who may use a router.
#[derive(Debug, Clone, Default)]
pub struct Access {
    /// `None`: the keys of [`DynamoDb::access_keys`](crate::DynamoDb::access_keys), if any.
    pub keyring: Option<Arc<Keyring>>,
    pub demands: Demands,
    /// Gets the operations of administrators and operators, and all refusals.
    pub audit_log: Option<Arc<AuditLog>>,
}

/// What a router demands of its clients. If there are access keys, DynamoDB's protocol always needs
/// one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Demands {
    /// Nothing more.
    #[default]
    Nothing,
    /// Keys that gRPC's clients send must be valid. Clients without TLS or a key are served and
    /// counted.
    ValidKeys,
    /// A key on every port, and TLS from other machines.
    KeysAndTls,
}

impl Database {
    /// Whether a request may come over this connection.
    pub(crate) fn admits(&self, connection: &Connection) -> bool {
        match self.options.access.demands {
            Demands::Nothing => true,
            _ if connection.is_private() => true,
            Demands::ValidKeys => {
                self.insecure.add(connection.peer());
                true
            }
            Demands::KeysAndTls => false,
        }
    }

    /// Counts and records a request that has not shown a valid key. `id` is the key that it names.
    pub(crate) fn turn_away(&self, peer: Option<SocketAddr>, operation: &str, id: Option<&str>) {
        let reason = Reason::Unauthenticated;
        self.requests.begin(Kind::Refused).end(Some(reason));
        let access = &self.options.access;
        if let Some(log) = &access.audit_log {
            // An unknown id may be a secret in the wrong place.
            let is_known = |id: &&str| access.keyring.as_ref().is_some_and(|keys| keys.knows(id));
            log.refuse(&Entry {
                millis: self.now_millis(),
                key: id.filter(is_known),
                peer,
                operation,
                table: None,
                outcome: Outcome::Unauthenticated,
            });
        }
    }

    /// What this router tells the others for `status`.
    pub(crate) fn security(&self) -> RouterSecurity {
        let access = &self.options.access;
        let mut protection = self.options.environment.network.protection();
        protection.warnings.extend(self.insecure.warning());
        RouterSecurity {
            tls: protection.tls,
            keys: access.keyring.as_ref().map(|keys| keys.checksum()),
            warnings: protection.warnings,
        }
    }
}
