//! Who may use a router.
//!
//! A front end finds out which access key a request has, and begins a
//! [visit](crate::core::visit) for it. The database's [gate](crate::core::database::gate) checks the
//! key's rights when an operation opens a table.
//!
//! | part | does |
//! |---|---|
//! | [`keyring`] | holds the access keys, which can change while the router runs |
//! | [`issuers`] | holds the public keys of the issuers of web tokens |
//! | [`limits`] | limits the rate of a key |
//! | [`tenants`] | limits the rate of each tenant of a role |
//! | [`rates`] | joins both limits for a caller |
//! | [`audit`] | writes the audit log |
//! | [`sources`] | keeps foreign web pages from a server without keys |
//! | [`insecure`] | counts the clients that only `--insecure-listen` lets in |

pub(crate) mod audit;
pub(crate) mod clearance;
pub(crate) mod insecure;
pub(crate) mod issuers;
pub(crate) mod keyring;
pub(crate) mod limits;
pub(crate) mod rates;
pub(crate) mod sources;
pub(crate) mod tenants;

use std::sync::Arc;

use self::audit::AuditLog;
use self::issuers::Fetcher;
use self::keyring::Keyring;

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
    /// `None`: only issuers whose keys are in a file work.
    pub fetcher: Option<Arc<dyn Fetcher>>,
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
