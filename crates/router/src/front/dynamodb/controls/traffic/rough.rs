//! What `--rough` does to requests. No I/O.
//!
//! Each choice is a hash of the seed, the number of the request, and the question. So requests in
//! sequence get the same choices in each run, whatever the earlier ones have found.

use std::collections::VecDeque;
use std::time::Duration;

use ::dynamodb::OperationName as Op;
use ::dynamodb::throttling::Limit;
use model::Consistency;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::plan::{Access, Part, Plan, Subject, internal_error, name};

/// The least distance between two errors, in requests.
pub(super) const ERROR_DISTANCE: u64 = 50;
/// For how long after a write a read may miss it.
const STALE_FOR: Duration = Duration::from_secs(1);
/// How many failed requests and unprocessed parts it remembers until they come again.
const REMEMBERED: usize = 1024;

/// A question, and in how many requests the answer is yes once.
#[derive(Clone, Copy)]
enum Chance {
    Error,
    Failure,
    LaterCut,
    Reorder,
    Stale,
    /// Not a question, but a position.
    Place,
}

impl Chance {
    fn one_in(self) -> u64 {
        match self {
            Self::Error => 25,
            Self::LaterCut | Self::Stale => 3,
            Self::Failure | Self::Reorder | Self::Place => 2,
        }
    }
}

/// Hashes of what a client will send again.
#[derive(Default)]
struct Awaited(VecDeque<u64>);

impl Awaited {
    fn add(&mut self, hash: u64) {
        if self.0.len() == REMEMBERED {
            self.0.pop_front();
        }
        self.0.push_back(hash);
    }

    /// Whether it was awaited.
    fn arrives(&mut self, hash: u64) -> bool {
        let found = self.0.iter().position(|it| *it == hash);
        found.and_then(|at| self.0.remove(at)).is_some()
    }
}

pub(super) struct Rough {
    seed: u64,
    /// The operations on items so far.
    requests: u64,
    /// The number of the last one that got an error.
    last_error: u64,
    failed: Awaited,
    unprocessed: Awaited,
}

impl Rough {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            seed,
            requests: 0,
            last_error: 0,
            failed: Awaited::default(),
            unprocessed: Awaited::default(),
        }
    }

    pub(super) fn seed(&self) -> u64 {
        self.seed
    }

    fn draw(&self, chance: Chance) -> u64 {
        let question = [self.requests, chance as u64].map(u64::to_le_bytes);
        xxh3_64_with_seed(question.as_flattened(), self.seed)
    }

    fn happens(&self, chance: Chance) -> bool {
        self.draw(chance).is_multiple_of(chance.one_in())
    }

    /// Adds to what a rule has decided.
    pub(super) fn decide(&mut self, subject: Subject<'_>, plan: &mut Plan) {
        let Some(first) = subject.parts.first().filter(|_| plan.refusal.is_none()) else {
            return;
        };
        self.requests += 1;
        if plan.fault.is_none() && self.refuses(subject, plan) {
            return;
        }
        match subject.operation {
            Op::BatchGetItem | Op::BatchWriteItem => self.withhold(subject, plan),
            _ if matches!(first.access, Access::Page(_)) => {
                let may_cut = plan.limit.is_none() && subject.limit.is_none_or(|it| it > 2);
                let cuts = !subject.is_later_page || self.happens(Chance::LaterCut);
                plan.cut = (may_cut && cuts).then(|| self.draw(Chance::Place));
            }
            _ => {}
        }
        if subject.operation == Op::BatchGetItem && subject.parts.len() > 1 {
            plan.is_reversed = self.happens(Chance::Reorder);
        }
        if matches!(subject.operation, Op::GetItem | Op::BatchGetItem)
            && plan.stale.is_none()
            && self.happens(Chance::Stale)
        {
            let is_eventual =
                |at: &usize| subject.parts[*at].access == Access::Get(Consistency::Eventual);
            let eventual = (0..subject.parts.len()).filter(is_eventual).collect();
            plan.stale = Some((eventual, STALE_FOR));
        }
    }

    fn refuses(&mut self, subject: Subject<'_>, plan: &mut Plan) -> bool {
        let body = xxh3_64(subject.body);
        let is_due = self.requests - self.last_error >= ERROR_DISTANCE;
        if self.failed.arrives(body) || !is_due || !self.happens(Chance::Error) {
            return false;
        }
        self.last_error = self.requests;
        self.failed.add(body);
        let writes = subject.parts.iter().any(|it| it.access == Access::Write);
        // These two have no other error for throttling that SDKs repeat.
        let limit = match subject.operation {
            Op::BatchExecuteStatement | Op::SearchVectors => Limit::Rate,
            _ => Limit::Provisioned,
        };
        let (fault, error) = if writes && self.happens(Chance::Failure) {
            (name::FAIL, internal_error())
        } else {
            (name::THROTTLE, subject.throttled(limit, 0))
        };
        (plan.fault, plan.refusal) = (Some(fault), Some(error));
        true
    }

    fn withhold(&mut self, subject: Subject<'_>, plan: &mut Plan) {
        let (parts, mut repeats) = (subject.parts, false);
        for part in parts {
            repeats |= self.unprocessed.arrives(hash(part));
        }
        if !repeats && parts.len() > 1 && plan.withheld.is_empty() {
            let at = (self.draw(Chance::Place) % parts.len() as u64) as usize;
            plan.withheld = vec![(at, subject.throttled(Limit::Provisioned, at))];
            plan.note(name::UNPROCESSED);
        }
        for (at, _) in &plan.withheld {
            self.unprocessed.add(hash(&parts[*at]));
        }
    }
}

fn hash(part: &Part<'_>) -> u64 {
    let key = part.key.map_or(0, model::Key::whole_hash);
    // A change in the lowest bits of the seed can make up for one in a short name.
    let is_write = u64::from(part.access == Access::Write) << 63;
    xxh3_64_with_seed(part.table.name.as_str().as_bytes(), key ^ is_write)
}

/// How many items a cut page evaluates, if the whole one evaluates so many. `None`: it is too short.
pub(super) fn cut_length(scanned: u32, draw: u64) -> Option<u32> {
    match scanned {
        0 | 1 => None,
        2 => Some(1),
        _ => Some(2 + (draw % u64::from(scanned - 2)) as u32),
    }
}
