//! Joins the rate limits of a caller: those of its key or role, and those of its tenant.
//!
//! An operation may begin only if neither is in debt, and then both pay for it. A refused operation
//! costs nothing. So a tenant that exceeds its own limit does not use up that of its role.

use std::num::NonZeroU32;
use std::sync::Arc;

use ::dynamodb::access::{AccessKey, Tenancy};
use api::{Error, Reason};

use super::limits::{Bucket, Use};
use super::tenants::{Tenant, TenantBuckets};

/// The state of the limits of a key or a role. Clones share it.
#[derive(Debug, Clone)]
pub(super) struct Buckets {
    /// By [`Use`].
    total: Arc<[Option<Bucket>; 2]>,
    /// By [`Use`]. Only a role has any.
    of_tenants: Arc<[Option<TenantBuckets>; 2]>,
}

impl Buckets {
    /// All are full.
    pub(super) fn new(key: &AccessKey) -> Self {
        let of_tenants = key.tenancy().map_or([None; 2], tenant_limits);
        Self {
            total: Arc::new(key.limits().map(|it| it.map(Bucket::new))),
            of_tenants: Arc::new(of_tenants.map(|it| it.map(TenantBuckets::new))),
        }
    }

    /// The buckets after a role has changed from `old` to `new`. Unchanged limits keep their debts.
    pub(super) fn updated(&self, old: &AccessKey, new: &AccessKey) -> Self {
        let mut buckets = Self::new(new);
        if old.limits() == new.limits() {
            buckets.total = Arc::clone(&self.total);
        }
        if old.tenancy() == new.tenancy() {
            buckets.of_tenants = Arc::clone(&self.of_tenants);
        }
        buckets
    }

    /// `None` if nothing limits this use.
    pub(super) fn rate<'a>(&'a self, of: Use, tenant: Option<&'a Tenant>) -> Option<Rate<'a>> {
        let total = self.total[of as usize].as_ref();
        let of_tenant = self.of_tenants[of as usize].as_ref().zip(tenant);
        let is_limited = total.is_some() || of_tenant.is_some();
        is_limited.then_some(Rate {
            of,
            total,
            of_tenant,
        })
    }
}

fn tenant_limits(tenancy: &Tenancy) -> [Option<NonZeroU32>; 2] {
    [tenancy.read_units, tenancy.write_units]
}

/// All that limits a caller's reads, or its writes.
#[derive(Clone, Copy)]
pub(crate) struct Rate<'a> {
    of: Use,
    /// Of its key, or of all sessions of its role.
    total: Option<&'a Bucket>,
    of_tenant: Option<(&'a TenantBuckets, &'a Tenant)>,
}

impl Rate<'_> {
    /// The units that the caller may still use. They are negative in debt.
    pub(crate) fn left(self) -> f64 {
        let total = self.total.map_or(f64::INFINITY, Bucket::left);
        match self.of_tenant {
            Some((buckets, tenant)) => total.min(buckets.left(tenant)),
            None => total,
        }
    }

    pub(crate) fn charge(self, cost: f64) {
        if let Some(bucket) = self.total {
            bucket.charge(cost);
        }
        if let Some((buckets, tenant)) = self.of_tenant {
            buckets.charge(tenant, cost);
        }
    }

    /// Fails while the tenant is in debt, or the key with this id.
    pub(crate) fn check(self, id: &str) -> Result<(), Error> {
        let setting = self.of.setting();
        let refusal = |what: String, wait| {
            let message = format!("{what}: slow down, or raise them");
            Err(Error::new(Reason::Overloaded, message).retry_after(wait))
        };
        if let Some((buckets, tenant)) = self.of_tenant
            && let Some(wait) = buckets.debt(tenant)
        {
            let who = match tenant.value() {
                "" => format!("the sessions of {id} without a tenant have used up their"),
                value => format!("the tenant {value:?} of {id} has used up its"),
            };
            return refusal(format!("{who} tenant_{setting}"), wait);
        }
        match self.total.and_then(Bucket::debt) {
            Some(wait) => refusal(
                format!("the access key {id} has used up its {setting}"),
                wait,
            ),
            None => Ok(()),
        }
    }
}
