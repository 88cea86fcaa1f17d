//! What a transaction does when a shard of its plan has split.
//!
//! A shard splits only while no transaction is prepared in it, and both children get its memory of
//! outcomes and tokens. But another router may have prepared a transaction in the children.
//!
//! | gets `MOVED` | then the router |
//! |---|---|
//! | a prepare | cancels, and plans a new transaction |
//! | a decision | sends it to the present shards of all the group's keys |
//! | a question of a recovery | begins the recovery again. A child would take its sibling's keys as proof that nothing was committed |
//! | a transaction in one shard | plans again. If the parent may have applied it, asks a child first |
//! | a read | plans again, and begins its rounds again |

use std::collections::BTreeSet;

use environment::join_all;
use model::{CollectTree as _, Command, Key, Response};
use tokio::time::Instant;

use super::Transactions;
use super::group::{Failure, unexpected_response};
use super::plan::{Group, Plan};

impl Transactions {
    /// Whether this router has learned that a shard of the plan is replaced.
    pub(super) fn is_outdated(&self, plan: &Plan) -> bool {
        plan.groups.iter().any(|group| {
            let table = group.table.as_ref().map(|it| self.directory.latest(it));
            table.is_some_and(|it| it.row_for(group.shard.number).is_none())
        })
    }

    /// Sends a command to all shards that have these keys of a group by now. It must be safe to
    /// repeat. No answer is `MOVED`.
    pub(super) async fn operate_by_keys(
        &self,
        group: &Group,
        keys: &[Key],
        command: &Command,
        deadline: Instant,
    ) -> Vec<Result<Response, Failure>> {
        loop {
            let table = group.table.as_ref().map(|it| self.directory.latest(it));
            let shard_of = |key: &Key| Some(table.as_ref()?.shard_of(key.hash())?.0);
            let shards: BTreeSet<_> = keys
                .iter()
                .map(|it| shard_of(it).unwrap_or(group.shard))
                .collect_tree();
            let send = |shard| {
                let part = Group {
                    shard,
                    table: table.clone(),
                    positions: Vec::new(),
                };
                async move { self.operate(&part, command.clone(), deadline).await }
            };
            let answers = join_all(shards.into_iter().map(send)).await;
            if !answers
                .iter()
                .any(|it| it.as_ref().is_err_and(Failure::has_moved))
            {
                return answers;
            }
        }
    }

    /// The same for one key.
    pub(super) async fn operate_by_key(
        &self,
        group: &Group,
        key: &Key,
        command: &Command,
        deadline: Instant,
    ) -> Result<Response, Failure> {
        let answers = self.operate_by_keys(group, std::slice::from_ref(key), command, deadline);
        answers
            .await
            .pop()
            .ok_or_else(|| unexpected_response("transaction"))?
    }
}
