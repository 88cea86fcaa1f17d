//! Gives each tenant of a role its own rate, in bounded memory.
//!
//! A role with `tenant_tag` names a session tag. Each value of that tag is a *tenant*, and has a
//! [token bucket](super::limits) for reads and one for writes. All sessions without the tag are one
//! further tenant.
//!
//! There can be any number of values, but a full bucket needs no memory: it equals a new one. So
//! when the memory is used up, the router forgets the fuller half of the buckets. Usually these
//! have all refilled, and nothing is lost.
//!
//! Otherwise a forgotten tenant must not return to a full bucket. The router can't tell it from a
//! newcomer, so both begin with what the emptiest forgotten bucket would hold by now. They never
//! begin in debt, so that no tenant is refused for the requests of others.
//!
//! For example, each tenant has 100 units a second, and `acme` has a debt of 300. A flood of new
//! values then uses 1 unit each. The router forgets buckets with 99 units, and keeps that of `acme`.
//! Newcomers begin with 99 units, and 10 ms later with 100 again.
//!
//! So a debt is lost only if half of all remembered tenants have a larger one. Even then its tenant
//! returns to an empty bucket, and the role's own limit still holds.

use std::collections::HashMap;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use locks::Mutex;
use tokio::time::Instant;

use super::limits::{Balance, time_in_debt};

/// The most buckets that one limit of a role remembers.
const MOST_TENANTS: usize = 10_000;

/// A role's name and a value of its tag, with a blank between them. No role's name has a blank.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Tenant(Arc<str>);

impl Tenant {
    /// A session without the tag counts as one with an empty value.
    pub(super) fn new(role: &str, value: Option<&str>) -> Self {
        Self(format!("{role} {}", value.unwrap_or_default()).into())
    }

    /// The inverse of [`Self::as_bytes`].
    pub(crate) fn from_bytes(bytes: &[u8]) -> Self {
        Self(Arc::from(&*String::from_utf8_lossy(bytes)))
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }

    pub(crate) fn role(&self) -> &str {
        self.0.split_once(' ').map_or("", |(role, _)| role)
    }

    /// The value of the tag, which a client has chosen.
    pub(crate) fn value(&self) -> &str {
        self.0.split_once(' ').map_or("", |(_, value)| value)
    }
}

/// A token bucket for each tenant of a role, all with the same rate. See the [module](self).
#[derive(Debug)]
pub(crate) struct TenantBuckets {
    /// The units that each one gains in a second, and also its capacity.
    per_second: f64,
    balances: Mutex<Balances>,
}

#[derive(Debug)]
struct Balances {
    /// Clients choose the names, so the hash function must be a keyed one.
    known: HashMap<Tenant, Balance>,
    /// What each other tenant has.
    unknown: Balance,
}

impl TenantBuckets {
    pub(super) fn new(per_second: NonZeroU32) -> Self {
        let per_second = f64::from(per_second.get());
        let balances = Balances {
            known: HashMap::new(),
            unknown: Balance::new(per_second, Instant::now()),
        };
        Self {
            per_second,
            balances: Mutex::new(balances),
        }
    }

    /// The units that a tenant has left. They are negative in debt.
    pub(super) fn left(&self, tenant: &Tenant) -> f64 {
        let balances = self.balances.lock();
        let balance = balances.known.get(tenant).unwrap_or(&balances.unknown);
        balance.left(self.per_second, Instant::now())
    }

    /// How long it takes a tenant to pay its debt, if it has any.
    pub(super) fn debt(&self, tenant: &Tenant) -> Option<Duration> {
        time_in_debt(self.left(tenant), self.per_second)
    }

    pub(super) fn charge(&self, tenant: &Tenant, cost: f64) {
        let mut balances = self.balances.lock();
        let now = Instant::now();
        if let Some(balance) = balances.known.get_mut(tenant) {
            balance.charge(cost, self.per_second, now);
            return;
        }
        let mut balance = balances.unknown;
        balance.charge(cost, self.per_second, now);
        balances.known.insert(tenant.clone(), balance);
        if balances.known.len() >= MOST_TENANTS {
            balances.forget_fuller_half(self.per_second, now);
        }
    }
}

impl Balances {
    /// Forgets many at once, so that each newcomer costs constant time on average.
    fn forget_fuller_half(&mut self, per_second: f64, now: Instant) {
        let left = |balance: &Balance| balance.left(per_second, now);
        let mut all: Vec<_> = self.known.values().map(left).collect();
        let middle = all.len() / 2;
        let median = *all.select_nth_unstable_by(middle, f64::total_cmp).1;
        self.known.retain(|_, balance| left(balance) < median);
        if !mutant!(ForgottenTenantBursts) {
            let least = left(&self.unknown).min(median);
            self.unknown = Balance::new(least.max(0.0), now);
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    fn buckets() -> TenantBuckets {
        TenantBuckets::new(NonZeroU32::new(100).unwrap())
    }

    fn tenant(value: &str) -> Tenant {
        Tenant::new("app", Some(value))
    }

    /// Three times as many new values as the memory holds each use so many units.
    fn flood(buckets: &TenantBuckets, cost: f64) {
        for number in 0..3 * MOST_TENANTS {
            buckets.charge(&tenant(&number.to_string()), cost);
            assert!(buckets.balances.lock().known.len() <= MOST_TENANTS);
        }
    }

    #[test]
    fn a_tenant_keeps_its_role_and_its_value_apart() {
        let tenant = Tenant::from_bytes(tenant(" Café Ada ").as_bytes());
        assert_eq!((tenant.role(), tenant.value()), ("app", " Café Ada "));
    }

    #[tokio::test(start_paused = true)]
    async fn each_tenant_pays_only_its_own_debt() {
        let buckets = buckets();
        buckets.charge(&tenant("acme"), 400.0);
        assert_eq!(buckets.debt(&tenant("acme")), Some(Duration::from_secs(3)));
        assert!(buckets.left(&tenant("Acme")) >= 100.0);
        advance(Duration::from_secs(3)).await;
        assert_eq!(buckets.debt(&tenant("acme")), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_new_values_neither_frees_nor_throttles_the_others() {
        let buckets = buckets();
        buckets.charge(&tenant("indebted"), 400.0);
        buckets.charge(&tenant("busy"), 90.0);
        flood(&buckets, 1.0);
        let debt = buckets.debt(&tenant("indebted"));
        assert_eq!(debt, Some(Duration::from_secs(3)));
        assert!((9.0..=10.0).contains(&buckets.left(&tenant("busy"))));
        assert!(buckets.left(&tenant("new")) >= 90.0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_forgotten_tenant_gets_no_burst_and_a_newcomer_no_debt() {
        for cost in [80.0, 1000.0] {
            let buckets = buckets();
            buckets.charge(&tenant("busy"), 70.0);
            flood(&buckets, cost);
            assert!(!buckets.balances.lock().known.contains_key(&tenant("busy")));
            assert!(buckets.left(&tenant("busy")) <= 30.0, "a fresh burst");
            assert_eq!(buckets.debt(&tenant("new")), None);
            advance(Duration::from_secs(1)).await;
            assert!(buckets.left(&tenant("new")) >= 100.0);
        }
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn a_burst_of_a_forgotten_tenant_is_noticed() {
        mutants::assert_noticed(
            mutants::Mutant("ForgottenTenantBursts"),
            a_forgotten_tenant_gets_no_burst_and_a_newcomer_no_debt,
            "a fresh burst",
        );
    }
}
