//! Recognises requests that an SDK sends again.
//!
//! SDKs repeat a request by themselves after a broken connection or a status of 500. All attempts
//! have the same `amz-sdk-invocation-id`, and `amz-sdk-request` contains the number of the attempt.
//! The router gives all attempts of a write the same [`RequestId`]. So the shard applies the write
//! once and returns the result of the first attempt.
//!
//! A [`RequestId`] contains the time of the first attempt, which later attempts don't know. So the
//! router remembers it. Another router does not know it: a write that is repeated there counts as a
//! new one, as it does in DynamoDB.

use model::RequestId;
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64;

use crate::recent::Recent;

/// How many writes are remembered at least.
const REMEMBERED: usize = 1 << 16;

/// The known calls of SDKs, by invocation id.
pub(super) struct Retries(Mutex<Recent<u128, Call>>);

#[derive(Clone, Copy)]
struct Call {
    /// When an attempt arrived for the first time, in milliseconds since the Unix epoch.
    issued_millis: u64,
    /// Whether the attempt with the number 1 has arrived. On a slow connection it can be overtaken.
    begun: bool,
}

impl Default for Retries {
    fn default() -> Self {
        Self(Mutex::new(Recent::new(REMEMBERED)))
    }
}

impl Retries {
    /// The identity of a write. `None` if the request has no invocation id.
    pub(super) fn identify(
        &self,
        headers: &http::HeaderMap,
        body: &[u8],
        now_millis: u64,
    ) -> Option<RequestId> {
        let text = |name| headers.get(name)?.to_str().ok();
        // Some programs always send the same id, for example in tests. All attempts of a request
        // have the same body.
        let id = parse_uuid(text("amz-sdk-invocation-id")?)? ^ u128::from(xxh3_64(body));
        let is_repeated = text("amz-sdk-request").is_some_and(is_repeated);
        let mut recent = self.0.lock();
        let known = recent.get(&id).filter(|call| is_repeated || !call.begun);
        let known = known.filter(|_| !mutant!(InvocationForgotten));
        let issued_millis = known.map_or(now_millis, |call| call.issued_millis);
        let begun = !is_repeated || known.is_some_and(|call| call.begun);
        let call = Call {
            issued_millis,
            begun,
        };
        recent.insert(id, call);
        Some(RequestId {
            issued_millis,
            client: (id >> 64) as u64,
            sequence: id as u64,
        })
    }
}

/// Whether `attempt=2; max=3` or similar names an attempt after the first.
fn is_repeated(request: &str) -> bool {
    let mut fields = request
        .split(';')
        .filter_map(|field| field.trim().split_once('='));
    let attempt = fields.find(|(name, _)| *name == "attempt");
    attempt.is_some_and(|(_, number)| number.parse::<u32>().is_ok_and(|number| number > 1))
}

fn parse_uuid(text: &str) -> Option<u128> {
    let digits: String = text.chars().filter(|c| *c != '-').collect();
    if digits.len() != 32 {
        return None;
    }
    u128::from_str_radix(&digits, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(id: &str, request: &str) -> http::HeaderMap {
        let mut headers = http::HeaderMap::new();
        headers.insert("amz-sdk-invocation-id", id.parse().unwrap());
        headers.insert("amz-sdk-request", request.parse().unwrap());
        headers
    }

    const ID: &str = "01234567-89ab-cdef-0123-456789abcdef";

    #[test]
    fn all_attempts_have_one_identity() {
        let retries = Retries::default();
        let first = retries
            .identify(&headers(ID, "attempt=1"), b"a", 5)
            .unwrap();
        assert_eq!(first.issued_millis, 5);
        assert_eq!(first.client, 0x0123_4567_89ab_cdef);
        let again = headers(ID, "ttl=20261221T000000Z; attempt=2; max=3");
        assert_eq!(retries.identify(&again, b"a", 9), Some(first));
        // Another call of the SDK never has the same id, but some programs always send the same
        // one.
        let other = retries
            .identify(&headers(ID, "attempt=1"), b"b", 5)
            .unwrap();
        assert_ne!(other, first);
        let new = retries
            .identify(&headers(ID, "attempt=1"), b"a", 9)
            .unwrap();
        assert_eq!(new.issued_millis, 9);
    }

    #[test]
    fn the_first_attempt_may_arrive_last() {
        let retries = Retries::default();
        let arrives = |attempt, now| {
            let headers = headers(ID, &format!("attempt={attempt}"));
            retries.identify(&headers, b"a", now).unwrap().issued_millis
        };
        assert_eq!([arrives(2, 5), arrives(1, 6), arrives(3, 7)], [5, 5, 5]);
        // A new call with the same id.
        assert_eq!([arrives(1, 8), arrives(2, 9)], [8, 8]);
    }

    #[test]
    fn requests_without_a_proper_id_have_no_identity() {
        let retries = Retries::default();
        assert_eq!(retries.identify(&http::HeaderMap::new(), b"", 1), None);
        for id in ["", "x", "01234567-89ab-cdef-0123-456789abcdeg"] {
            assert_eq!(retries.identify(&headers(id, "attempt=1"), b"", 1), None);
        }
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant::InvocationForgotten,
            all_attempts_have_one_identity
        ));
    }
}
