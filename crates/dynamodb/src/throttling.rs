//! A table's provisioned throughput, and the errors for requests beyond it. Only servers for tests
//! enforce it.

use model::Table;
use serde::Serialize;

use crate::error::{CONFLICT, CancellationReason};
use crate::{Error, Exception, Region, table};

const TABLE_EXCEEDED: &str = "The level of configured provisioned throughput for the table was \
    exceeded. Consider increasing your provisioning level with the UpdateTable API.";
const INDEX_EXCEEDED: &str = "The level of configured provisioned throughput for one or more \
    global secondary indexes of the table was exceeded. Consider increasing your provisioning \
    level for the under-provisioned global secondary indexes with the UpdateTable API.";

/// The errors with which DynamoDB throttles.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Limit {
    /// `ProvisionedThroughputExceededException`
    Provisioned,
    /// `ThrottlingException`
    Rate,
    /// `RequestLimitExceeded`
    Account,
    /// `LimitExceededException`, for streams and administration.
    Subscriber,
}

/// What a request would have used.
#[derive(Debug, Clone, Copy)]
pub struct Resource<'a> {
    /// The table.
    pub table: &'a Table,
    /// One of its global indexes.
    pub index: Option<&'a str>,
    /// Whether the request writes.
    pub is_write: bool,
}

/// An element of the member `ThrottlingReasons`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ThrottlingReason {
    reason: String,
    resource: String,
}

impl Limit {
    /// All of them.
    pub const ALL: [Self; 4] = [
        Self::Provisioned,
        Self::Rate,
        Self::Account,
        Self::Subscriber,
    ];

    /// The exception's name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Provisioned => "ProvisionedThroughputExceededException",
            Self::Rate => "ThrottlingException",
            Self::Account => "RequestLimitExceeded",
            Self::Subscriber => "LimitExceededException",
        }
    }

    /// The member with the reasons.
    pub(crate) fn member(self) -> &'static str {
        match self {
            Self::Rate => "throttlingReasons",
            _ => "ThrottlingReasons",
        }
    }

    /// The error. Only an operation on items has a resource.
    pub fn error(self, resource: Option<Resource<'_>>, region: Region<'_>) -> Error {
        let (message, limit) = match self {
            Self::Provisioned if resource.is_some_and(|it| it.index.is_some()) => {
                (INDEX_EXCEEDED, "ProvisionedThroughputExceeded")
            }
            Self::Provisioned => (TABLE_EXCEEDED, "ProvisionedThroughputExceeded"),
            Self::Rate => (
                "Rate of requests exceeds the allowed throughput.",
                "KeyRangeThroughputExceeded",
            ),
            Self::Account => (
                "Throughput exceeds the current throughput limit for your account.",
                "AccountLimitExceeded",
            ),
            Self::Subscriber => {
                let message = "Too many operations for a given subscriber.";
                return Error::new(Exception::LimitExceeded, message);
            }
        };
        let reason = resource.map(|it| {
            let arn = table::arn_in(&it.table.name, region);
            let (kind, resource) = match it.index {
                Some(index) => ("Index", format!("{arn}/index/{index}")),
                None => ("Table", arn),
            };
            let direction = if it.is_write { "Write" } else { "Read" };
            let reason = format!("{kind}{direction}{limit}");
            Box::new(ThrottlingReason { reason, resource })
        });
        Error::new(Exception::Throttled(self, reason), message)
    }
}

impl Resource<'_> {
    /// The units that it has for each second. `None` if the table is billed on demand.
    pub fn provisioned(self) -> Option<f64> {
        let unit = if self.is_write {
            "WriteCapacityUnits"
        } else {
            "ReadCapacityUnits"
        };
        let stored = table::stored(&self.table.settings);
        let of_table = stored["ProvisionedThroughput"][unit].as_f64()?;
        self.index.map_or(Some(of_table), |index| {
            stored["GlobalSecondaryIndexes"][index]["ProvisionedThroughput"][unit].as_f64()
        })
    }
}

/// The error of a transaction of so many actions, if some have met a conflict or were throttled.
pub fn canceled(actions: usize, failures: &[(usize, Error)]) -> Error {
    let mut reasons = vec![CancellationReason::NONE; actions];
    for (position, error) in failures {
        if let Some(reason) = reasons.get_mut(*position) {
            *reason = match error.exception {
                Exception::TransactionConflict => {
                    CancellationReason::new("TransactionConflict", CONFLICT.to_owned())
                }
                _ => {
                    CancellationReason::new("ProvisionedThroughputExceeded", error.message.clone())
                }
            };
        }
    }
    Error::transaction_canceled(reasons)
}
