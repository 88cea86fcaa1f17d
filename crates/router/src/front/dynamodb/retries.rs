//! Recognises requests that an SDK sends again, so that a write is applied once: deduplication.
//!
//! For example, an update adds 1 to a counter, and its response is lost. The SDK sends the update
//! again. The router recognises it, so the counter grows by 1 and not by 2.
//!
//! # How it works
//!
//! SDKs repeat a request by themselves after a broken connection, a timeout or a status of 500. All
//! attempts of such a *call* have the same invocation id and the same body. The router gives all
//! attempts of a write the same [`RequestId`]. So the shard applies the write once and returns the
//! result of the first attempt.
//!
//! A [`RequestId`] contains the time of the first attempt, which later attempts don't know. So the
//! router remembers it. Another router does not know it: a write that is repeated there counts as a
//! new one, as it does in DynamoDB.
//!
//! A shard refuses a write that it has forgotten. The router then answers with the first result, if
//! it has seen that ([`results`]).
//!
//! # Flow control
//!
//! The router can't tell a call that it has forgotten from one that began at another router. So it
//! never forgets a call to make room. If its memory is full, it throttles new calls instead.
//!
//! The router keeps calls for 120 s, in at most 32 generations of 458,752 calls. That is room for
//! 14.7 million. For example, 100,000 calls a second need about 12 million places, and fit. At
//! 200,000 a second, the memory is full after 73 s. The router then throttles new calls until its
//! oldest generation expires, about 49 s later.

mod results;

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use ::dynamodb::access::Principal;
use ::dynamodb::{Error, Exception};
use locks::Mutex;
use model::{RequestId, limits};
use tokio::time::Instant;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use super::head::Headers;
use results::{Outcome, Responses, WriteResult};

/// How long a call is remembered at least, after its last attempt.
const KEPT: Duration = Duration::from_millis(limits::REQUEST_WINDOW_MILLIS);
/// How long a generation takes new calls.
const GENERATION_SPAN: Duration = Duration::from_secs(15);
/// The most calls in a generation. They fill a hash table of 10 MiB.
const GENERATION_CALLS: usize = (1 << 19) / 8 * 7;
/// The most generations. They suffice for more than 100,000 calls a second.
const GENERATIONS: usize = 32;

const FULL: &str =
    "This router can't remember more writes at the moment. Retry later, or use more routers";

/// The known calls of SDKs.
pub(super) struct Retries {
    calls: Mutex<Calls>,
    responses: Mutex<Responses>,
}

impl Default for Retries {
    fn default() -> Self {
        Self::new(GENERATION_CALLS)
    }
}

impl Retries {
    fn new(per_generation: usize) -> Self {
        let calls = Calls {
            per_generation,
            generations: VecDeque::new(),
        };
        Self {
            calls: Mutex::new(calls),
            responses: Mutex::new(Responses::new(results::MAX_BYTES)),
        }
    }

    /// Forgets all calls.
    pub(super) fn clear(&self) {
        self.calls.lock().generations.clear();
        *self.responses.lock() = Responses::new(results::MAX_BYTES);
    }

    /// The identity of a write. `None` if the request has no invocation id. Fails if the call is
    /// new and there is no room to remember it.
    pub(super) fn identify_as(
        &self,
        tenant: Option<&Principal>,
        headers: &Headers<'_>,
        body: &[u8],
        now: Instant,
        now_millis: u64,
    ) -> Result<Option<RequestId>, Error> {
        let id = headers.invocation_id.text();
        let id = id.or_else(|| headers.invocation_id_of_php.text());
        let Some(id) = id.and_then(parse_uuid) else {
            return Ok(None);
        };
        // Some programs always send the same id, for example in tests. Their calls differ by the
        // body, or else by a first attempt that arrives again.
        let id = id ^ u128::from(xxh3_64(body));
        let id = tenant.map_or(id, |it| it.own(&id.to_le_bytes()));
        let client = (id >> 64) as u64;
        let sequence = id as u64;
        let first = headers.attempt.text().map_or(0, first_attempt_bit);
        let key = key_of(client, sequence);

        let mut calls = self.calls.lock();
        calls.forget_old(now);
        let known = calls.find(key).copied();
        let known = known.filter(|call| call.first_attempts & first == 0);
        let known = known.filter(|_| !mutant!(InvocationForgotten));
        let mut call = known.unwrap_or_default();
        // A shard refuses an old identity, so a call gets a new one if that is safe.
        if call.doubtful == 0 {
            call.set_issued_millis(now_millis);
        }
        call.doubtful = call.doubtful.saturating_add(1);
        call.first_attempts |= first;
        if !calls.remember(key, call, now) {
            return Err(Error::new(Exception::Throttling, FULL));
        }
        Ok(Some(RequestId {
            issued_millis: call.issued_millis(),
            client,
            sequence,
        }))
    }

    #[cfg(test)]
    fn identify(
        &self,
        headers: &http::HeaderMap,
        body: &[u8],
        now: Instant,
        now_millis: u64,
    ) -> Result<Option<RequestId>, Error> {
        self.identify_as(None, &Headers::read(headers), body, now, now_millis)
    }

    /// Notes the result of an attempt, and returns the result for the SDK. That is the result of
    /// an earlier attempt if this one has no final answer from the shard.
    pub(super) fn settle(
        &self,
        identity: RequestId,
        result: WriteResult,
        now: Instant,
    ) -> WriteResult {
        let outcome = Outcome::of(&result);
        if let (Outcome::Stored, Ok(response)) = (outcome, &result) {
            self.responses.lock().store(identity, response, now);
        }
        let mut calls = self.calls.lock();
        let Some(call) = calls.find_identified(identity) else {
            return result;
        };
        if outcome != Outcome::Unknown {
            call.outcome = outcome;
            return result;
        }
        let earlier = call.outcome;
        drop(calls);
        let first = self.responses.lock().result(identity, earlier);
        first.unwrap_or(result)
    }

    /// Notes that an attempt has failed. A throttled attempt was certainly not applied.
    pub(super) fn failed(&self, identity: RequestId, error: &Error) {
        if error.exception == Exception::Throttling {
            self.not_applied(identity);
        }
    }

    /// Notes that an attempt was certainly not applied.
    pub(super) fn not_applied(&self, identity: RequestId) {
        let mut calls = self.calls.lock();
        if let Some(call) = calls.find_identified(identity)
            && call.doubtful < u8::MAX
        {
            call.doubtful = if mutant!(ThrottlingClearsDoubt) {
                0
            } else {
                call.doubtful.saturating_sub(1)
            };
        }
    }
}

/// What the router knows of a call. It has 9 bytes, because a router remembers millions.
#[derive(Clone, Copy, Default)]
struct Call {
    /// The issue time of its identity: milliseconds since the Unix epoch, the lowest byte first.
    issued: [u8; 6],
    /// The [bits](first_attempt_bit) of the attempts that have arrived. On a slow connection, the
    /// first attempt can be overtaken.
    first_attempts: u8,
    /// How many attempts may have been applied, or still may be. It stays at its maximum.
    doubtful: u8,
    outcome: Outcome,
}

impl Call {
    fn issued_millis(self) -> u64 {
        let mut bytes = [0; 8];
        bytes[..6].copy_from_slice(&self.issued);
        u64::from_le_bytes(bytes)
    }

    fn set_issued_millis(&mut self, millis: u64) {
        self.issued.copy_from_slice(&millis.to_le_bytes()[..6]);
    }
}

/// Calls by [their keys](key_of). The memory grows and shrinks with the rate of calls.
struct Calls {
    per_generation: usize,
    /// The oldest first. A call's newest copy counts.
    generations: VecDeque<Generation>,
}

/// Calls that are forgotten together, so that none needs an age or a place in a queue.
struct Generation {
    /// When it took its first call.
    begun: Instant,
    /// When it took its last call.
    used: Instant,
    calls: HashMap<Key, Call>,
}

impl Calls {
    fn forget_old(&mut self, now: Instant) {
        self.generations
            .retain(|generation| now <= generation.used + KEPT);
    }

    fn find(&mut self, key: Key) -> Option<&mut Call> {
        let mut newest_first = self.generations.iter_mut().rev();
        newest_first.find_map(|generation| generation.calls.get_mut(&key))
    }

    /// The call with this identity, and not a later one with the same invocation id and body.
    fn find_identified(&mut self, identity: RequestId) -> Option<&mut Call> {
        let call = self.find(key_of(identity.client, identity.sequence))?;
        let is_same = call.issued_millis() == identity.issued_millis;
        (is_same || mutant!(ResultOfEarlierCall)).then_some(call)
    }

    /// Returns false if the call is unknown and there is no room for it. Without room, a known call
    /// stays in its generation.
    fn remember(&mut self, key: Key, call: Call, now: Instant) -> bool {
        if let Some(newest) = self.with_room(now) {
            newest.used = newest.used.max(now);
            newest.calls.insert(key, call);
            return true;
        }
        let Some(known) = self.find(key) else {
            return false;
        };
        *known = call;
        true
    }

    /// The generation that takes new calls, if there is room.
    fn with_room(&mut self, now: Instant) -> Option<&mut Generation> {
        let is_open = self.generations.back().is_some_and(|newest| {
            newest.calls.len() < self.per_generation && now < newest.begun + GENERATION_SPAN
        });
        if !is_open {
            if mutant!(InvocationsDisplaced) && self.generations.len() >= GENERATIONS {
                self.generations.pop_front();
            }
            if self.generations.len() >= GENERATIONS {
                return None;
            }
            self.generations.push_back(Generation {
                begun: now,
                used: now,
                calls: HashMap::new(),
            });
        }
        self.generations.back_mut()
    }
}

/// The key under which a call is remembered. Two calls with the same key could get the same result.
/// With 80 bits and 100,000 calls a second, keys collide once in 25,000 years.
type Key = [u8; 10];

fn key_of(client: u64, sequence: u64) -> Key {
    let id = (u128::from(client) << 64) | u128::from(sequence);
    let [key @ .., _, _, _, _, _, _] = xxh3_128(&id.to_le_bytes()).to_le_bytes();
    key
}

/// A bit for each number that a first attempt may have in `attempt=1; max=3` or similar: SDKs count
/// from 0 or from 1. No bit for other attempts.
fn first_attempt_bit(request: &str) -> u8 {
    match attempt_number(request) {
        Some(0) => 0b01,
        Some(1) => 0b10,
        _ => 0,
    }
}

fn attempt_number(request: &str) -> Option<u32> {
    let mut fields = request.split(';');
    let number = fields.find_map(|field| field.trim().strip_prefix("attempt="))?;
    number.parse().ok()
}

/// Whether an SDK says that an earlier attempt of this call has failed.
pub(super) fn is_retry(headers: &Headers<'_>) -> bool {
    let request = headers.attempt.text();
    request.and_then(attempt_number).is_some_and(|it| it > 1)
}

fn parse_uuid(text: &str) -> Option<u128> {
    let mut id = 0_u128;
    let mut digits = 0_usize;
    for byte in text.bytes().filter(|byte| *byte != b'-') {
        id = (id << 4) | u128::from(char::from(byte).to_digit(16)?);
        digits += 1;
    }
    (digits == 32).then_some(id)
}

#[cfg(test)]
mod tests {
    use api::Reason;
    use model::{Refusal, Response, Written};

    use super::*;

    const ID: &str = "01234567-89ab-cdef-0123-456789abcdef";
    const KEPT_MILLIS: u64 = limits::REQUEST_WINDOW_MILLIS;

    #[test]
    fn only_a_number_that_no_first_attempt_has_marks_a_retry() {
        let mut headers = http::HeaderMap::new();
        assert!(!is_retry(&Headers::read(&headers)));
        for (value, expected) in [
            ("attempt=0", false),
            ("attempt=1; max=3", false),
            ("attempt=many", false),
            ("ttl=20261221T000000Z; attempt=2; max=3", true),
            ("attempt=10", true),
        ] {
            headers.insert("amz-sdk-request", value.parse().unwrap());
            assert_eq!(is_retry(&Headers::read(&headers)), expected, "{value}");
        }
    }

    /// A router whose wall clock starts at 0.
    struct Router {
        retries: Retries,
        start: Instant,
    }

    impl Router {
        fn new(per_generation: usize) -> Self {
            Self {
                retries: Retries::new(per_generation),
                start: Instant::now(),
            }
        }

        fn identify(
            &self,
            pairs: &[(&'static str, &str)],
            body: &str,
            millis: u64,
        ) -> Result<Option<RequestId>, Error> {
            let mut headers = http::HeaderMap::new();
            for &(name, value) in pairs {
                headers.insert(name, value.parse().unwrap());
            }
            let now = self.start + Duration::from_millis(millis);
            self.retries
                .identify(&headers, body.as_bytes(), now, millis)
        }

        fn attempt(&self, number: u32, body: &str, millis: u64) -> Result<RequestId, Error> {
            let request = format!("ttl=20261221T000000Z; attempt={number}; max=9");
            let pairs = [
                ("amz-sdk-invocation-id", ID),
                ("amz-sdk-request", request.as_str()),
            ];
            Ok(self.identify(&pairs, body, millis)?.unwrap())
        }

        /// What the SDK gets if the shard gives this result.
        fn settle(&self, identity: RequestId, result: WriteResult) -> Result<Response, Reason> {
            let result = self.retries.settle(identity, result, self.start);
            result.map_err(|error| error.reason)
        }

        /// The issue time that an attempt of one call gets.
        fn issued(&self, number: u32, millis: u64) -> u64 {
            self.attempt(number, "a", millis).unwrap().issued_millis
        }
    }

    #[test]
    fn all_attempts_have_one_identity() {
        let router = Router::new(9);
        let now = 1_800_000_000_000;
        let first = router.attempt(1, "a", now).unwrap();
        assert_eq!(first.issued_millis, now);
        assert_eq!(first.client, 0x0123_4567_89ab_cdef);
        assert_eq!(router.attempt(2, "a", now + 4).unwrap(), first);
        // Another call of the SDK never has the same id, but some programs always send the same
        // one.
        assert_ne!(router.attempt(1, "b", now).unwrap(), first);
        assert_eq!(router.issued(1, now + 9), now + 9);
    }

    #[test]
    fn the_first_attempt_may_arrive_last() {
        let router = Router::new(9);
        let issued = [(2, 5), (1, 6), (3, 7)].map(|(number, at)| router.issued(number, at));
        assert_eq!(issued, [5, 5, 5]);
        // A new call with the same id.
        assert_eq!([router.issued(1, 8), router.issued(2, 9)], [8, 8]);
    }

    #[test]
    fn attempts_may_count_from_zero() {
        let router = Router::new(9);
        let issued = [(0, 5), (1, 6), (2, 7), (0, 8)].map(|(number, at)| router.issued(number, at));
        assert_eq!(issued, [5, 5, 5, 8]);
    }

    #[test]
    fn attempts_need_no_number() {
        for name in ["amz-sdk-invocation-id", "aws-sdk-invocation-id"] {
            let router = Router::new(9);
            let pairs = [(name, "0123456789abcdef0123456789abcdef")];
            for millis in [5, 6] {
                let identity = router.identify(&pairs, "a", millis).unwrap();
                assert_eq!(identity.unwrap().issued_millis, 5, "{name}");
            }
        }
    }

    #[test]
    fn requests_without_a_proper_id_have_no_identity() {
        let router = Router::new(9);
        assert_eq!(router.identify(&[], "", 1).unwrap(), None);
        for id in [
            "",
            "x",
            "01234567-89ab-cdef-0123-456789abcdeg",
            &ID[1..],
            &ID.repeat(2),
        ] {
            let pairs = [("amz-sdk-invocation-id", id)];
            assert_eq!(router.identify(&pairs, "", 1).unwrap(), None);
        }
    }

    #[test]
    fn a_call_is_remembered_for_two_minutes_after_its_last_attempt() {
        let router = Router::new(9);
        assert_eq!(router.issued(1, 0), 0);
        assert_eq!(router.issued(2, KEPT_MILLIS), 0);
        assert_eq!(router.issued(3, 2 * KEPT_MILLIS), 0);
        let late = 3 * KEPT_MILLIS + 1;
        assert_eq!(router.issued(4, late), late);
        assert_eq!(router.retries.calls.lock().generations.len(), 1);
    }

    #[test]
    fn a_full_memory_throttles_new_calls_and_forgets_none() {
        let router = Router::new(2);
        assert_eq!(router.issued(1, 0), 0);
        for other in 1..2 * GENERATIONS {
            router.attempt(1, &other.to_string(), 1).unwrap();
        }
        let refused = router.attempt(1, "b", 2).unwrap_err();
        assert_eq!(refused.exception, Exception::Throttling);
        assert_eq!(router.issued(2, KEPT_MILLIS), 0);
        router.attempt(2, "b", KEPT_MILLIS + 2).unwrap();
    }

    #[test]
    fn a_call_gets_a_new_identity_only_if_all_attempts_were_throttled() {
        let router = Router::new(9);
        let fails = |number, millis, exception| {
            let identity = router.attempt(number, "a", millis).unwrap();
            let error = Error::new(exception, "why");
            router.retries.failed(identity, &error);
            identity.issued_millis
        };
        assert_eq!(fails(1, 5, Exception::Throttling), 5);
        assert_eq!(fails(2, 6, Exception::InternalServer), 6);
        assert_eq!(fails(3, 7, Exception::Throttling), 6);
        assert_eq!(router.issued(4, 8), 6);
    }

    const APPLIED: Response = Response::Applied { version: 0 };

    fn forgotten() -> WriteResult {
        Err(Refusal::Expired.into())
    }

    #[test]
    fn a_repeat_that_the_shard_has_forgotten_gets_the_first_final_result() {
        let with_item = Response::Written(Written {
            version: 1,
            bytes: 4,
            image: Some("item".into()),
        });
        let refused = |refusal: Refusal| Err(refusal.into());
        for (first, expected) in [
            (Ok(APPLIED), Ok(APPLIED)),
            (Ok(with_item.clone()), Ok(with_item)),
            (
                refused(Refusal::ConditionFailed(None)),
                Err(Reason::ConditionFailed),
            ),
            (refused(Refusal::Ahead), Err(Reason::OutcomeUnknown)),
        ] {
            let router = Router::new(9);
            let _lost = router.settle(router.attempt(1, "a", 0).unwrap(), first);
            for (number, millis) in [(2, 60_000), (3, KEPT_MILLIS)] {
                let repeat = router.attempt(number, "a", millis).unwrap();
                assert_eq!(router.settle(repeat, forgotten()), expected);
            }
        }
    }

    #[test]
    fn a_new_call_with_the_same_id_never_gets_the_result_of_an_earlier_one() {
        let router = Router::new(9);
        let earlier = router.attempt(1, "a", 5).unwrap();
        router.settle(earlier, Ok(APPLIED)).unwrap();
        let new = router.attempt(1, "a", 6).unwrap();
        // Another attempt of the earlier call ends late.
        router.settle(earlier, Ok(APPLIED)).unwrap();
        assert_eq!(router.settle(new, forgotten()), Err(Reason::OutcomeUnknown));
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutants_are_noticed() {
        use mutants::{Mutant, is_noticed};
        assert!(is_noticed(
            Mutant("InvocationForgotten"),
            all_attempts_have_one_identity
        ));
        assert!(is_noticed(
            Mutant("InvocationsDisplaced"),
            a_full_memory_throttles_new_calls_and_forgets_none
        ));
        assert!(is_noticed(
            Mutant("ResultOfEarlierCall"),
            a_new_call_with_the_same_id_never_gets_the_result_of_an_earlier_one
        ));
        assert!(is_noticed(
            Mutant("ThrottlingClearsDoubt"),
            a_call_gets_a_new_identity_only_if_all_attempts_were_throttled
        ));
    }
}
