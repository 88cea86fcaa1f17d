//! Our own members of `GetRecords` that prove that a consumer has caught up.
//!
//! A proof can take several requests. Routers keep no state, so the consumer passes a [`Mark`] from
//! each response to its next request.

use std::collections::BTreeSet;

use model::TransactionId;

use super::StreamName;

/// What a proof still waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Mark {
    /// The shard must finish these transactions. There is at least one.
    Prepared(BTreeSet<TransactionId>),
    /// The consumer must read up to this position.
    Position(u64),
}

/// The state of a proof after a page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Proof {
    /// The consumer has every write from before the proof began.
    CaughtUp,
    /// The proof continues with the next request.
    Pending(Mark),
    /// The shard does not write to this stream, so its records prove nothing.
    NotLogging,
}

impl Mark {
    /// The text ends with its shard, so a mark that was cut off or mixed up is invalid.
    pub(super) fn encode(&self, name: &StreamName, shard: u32) -> String {
        let goal = match self {
            Self::Prepared(ids) => {
                let ids: Vec<_> = ids.iter().map(ToString::to_string).collect();
                format!("prepared|{}", ids.join(","))
            }
            Self::Position(position) => format!("position|{position}"),
        };
        goal + &suffix(name, shard)
    }

    pub(super) fn decode(text: &str, name: &StreamName, shard: u32) -> Option<Self> {
        match text.strip_suffix(&suffix(name, shard))?.split_once('|')? {
            ("prepared", ids) => {
                let ids = ids.split(',').map(|id| id.parse().ok());
                ids.collect::<Option<_>>().map(Self::Prepared)
            }
            ("position", position) => position.parse().ok().map(Self::Position),
            _ => None,
        }
    }
}

fn suffix(name: &StreamName, shard: u32) -> String {
    format!("|{}|{shard}|{}", name.table, name.label)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_mark_of_the_same_shard_is_valid() {
        let [name, other] = ["abc/stream/1", "abc/stream/2"].map(|it| {
            StreamName::parse(&format!("arn:aws:dynamodb:local:000000000000:table/{it}")).unwrap()
        });
        let ids = [1, u128::MAX].map(TransactionId);
        for mark in [Mark::Position(12), Mark::Prepared(ids.into())] {
            let text = mark.encode(&name, 7);
            assert_eq!(Mark::decode(&text, &name, 7), Some(mark));
            assert_eq!(Mark::decode(&text, &name, 8), None);
            assert_eq!(Mark::decode(&text, &other, 7), None);
            for end in 0..text.len() {
                assert_eq!(Mark::decode(&text[..end], &name, 7), None);
            }
        }
    }
}
