//! Asks all data nodes about all replicas, for `status`. In a large cluster the answers have many
//! megabytes, so callers share them for a second. A small cluster shows each change at once.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::NodeId;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::shards::{self, Shards};
use crate::core::admin::Admin;
use crate::core::data_nodes::ask::{Purpose, Question};
use crate::core::data_nodes::describe::Answers;
use crate::core::directory::Snapshot;
use crate::core::placement::Cluster;

/// From this number of shards on, a cluster is large.
const MANY_SHARDS: usize = 2000;
const SHARED_FOR: Duration = Duration::from_secs(1);

/// The records belong to the answers: by newer ones, new replicas would seem to be missing.
#[derive(Clone, Default)]
pub(super) struct Survey {
    pub(super) snapshot: Arc<Snapshot>,
    pub(super) answers: Answers,
    pub(super) shards: Shards,
}

/// The latest survey of a large cluster, and when it ended.
#[derive(Default)]
pub(crate) struct Surveys(Mutex<Option<(Instant, Survey)>>);

impl Surveys {
    pub(super) async fn get(
        &self,
        admin: &Admin,
        nodes: BTreeSet<NodeId>,
        deadline: Instant,
    ) -> Survey {
        let known = Arc::clone(&admin.directory.snapshot());
        let ask = async {
            let question = Question::replicas(None).with_work().before(deadline);
            let answers = admin
                .data_nodes
                .ask(Purpose::Report(&known), &nodes, question)
                .await;
            let snapshot = Arc::clone(&admin.directory.snapshot());
            let shards = shards::examine(admin, &Cluster::new(&snapshot, &answers), deadline).await;
            Survey {
                snapshot,
                answers,
                shards,
            }
        };
        let shards = known.tables().map(|it| it.value.shards.len()).sum();
        self.share(shards, Box::pin(ask)).await
    }

    async fn share(&self, shards: usize, ask: impl Future<Output = Survey>) -> Survey {
        if shards < MANY_SHARDS {
            return ask.await;
        }
        let mut latest = self.0.lock().await;
        if let Some((_, survey)) = latest.as_ref().filter(|it| it.0.elapsed() < SHARED_FOR) {
            return survey.clone();
        }
        let survey = ask.await;
        *latest = Some((Instant::now(), survey.clone()));
        survey
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::sleep;

    #[tokio::test(start_paused = true)]
    async fn only_a_large_cluster_shares_answers_and_only_for_a_second() {
        for (shards, expected) in [(64, 4), (MANY_SHARDS, 2)] {
            let (surveys, asked) = (Surveys::default(), std::cell::Cell::new(0));
            let status = || {
                surveys.share(shards, async {
                    asked.set(asked.get() + 1);
                    sleep(2 * SHARED_FOR).await;
                    Survey::default()
                })
            };
            tokio::join!(status(), status());
            status().await;
            sleep(SHARED_FOR).await;
            status().await;
            assert_eq!(asked.get(), expected);
        }
    }
}
