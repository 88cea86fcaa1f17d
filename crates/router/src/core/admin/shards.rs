//! Sends operations to the shards of a table whose record the caller has.

use std::borrow::Cow;
use std::sync::Arc;

use api::{Error, Reason};
use futures::future::select_ok;
use model::split::Fate;
use model::{
    Consistency, Features, Operation, Progress, Read, Response, ShardId, Table, TableId, TableState,
};
use tokio::time::Instant;

use super::Admin;
use crate::core::data_nodes::ask::{Purpose, Question};
use crate::core::data_nodes::choice::Needs;
use crate::core::data_nodes::policy::AfterSplit;
use crate::core::data_nodes::run::{End, Request, Reread, bulk_deadline};
use crate::core::data_nodes::unexpected_response;
use crate::core::directory::lost::{not_known_yet, outdated_record};
use crate::core::directory::{being_deleted, not_found};

/// How many shards are asked whether ZooKeeper has lost a version. One answer is enough.
const ASKED_SHARDS: usize = 4;

pub(crate) fn gone() -> Error {
    Error::new(
        Reason::TableNotFound,
        "the table or index was deleted meanwhile",
    )
}

/// `MOVED`, if the record lists a shard's descendants or its successor. With a successor the hash is
/// 0, which divides no shard.
pub(crate) fn moved(table: &Table, number: u32) -> Option<Error> {
    match table.fate(number) {
        Fate::Split => Some(Error::moved(table.split_hash(number).unwrap_or_default())),
        Fate::GivenUp => Some(Error::moved(0)),
        Fate::Listed | Fate::Unlisted | Fate::Unknown => None,
    }
}

pub(crate) fn progress_in(response: Response) -> Result<(Features, Progress), Error> {
    match response.into_progress() {
        Ok((schema, progress)) => Ok((schema.features, progress)),
        Err(Response::Progress(None)) => Ok(Default::default()),
        Err(_) => Err(unexpected_response("read of a shard's progress")),
    }
}

fn request_to(
    table: &Table,
    number: u32,
    operation: Operation,
    deadline: Instant,
) -> Result<Request<'_>, Error> {
    let unlisted = || moved(table, number).unwrap_or_else(gone);
    let placed = table.shard(number).ok_or_else(unlisted)?;
    let shard = ShardId {
        table: table.id,
        number,
    };
    Ok(Request {
        shard,
        replicas: &placed.nodes,
        operation,
        deadline,
        needs: Needs::AllWrites,
        split: AfterSplit::default(),
    })
}

fn response_at(end: End) -> Result<Response, Error> {
    match end {
        End::Answer(Ok(Response::Refused(refusal))) => Err(refusal.into()),
        End::Answer(answer) => answer,
        End::Restart => Err(gone()),
    }
}

impl Admin {
    /// Whether the shards have newer features than this record. A new version must not replace
    /// them: the controller gets them back.
    pub(crate) async fn has_lost_features(
        &self,
        table: &Table,
        deadline: Instant,
    ) -> Result<bool, Error> {
        let known = self.features_of_shards(table, deadline).await?;
        if known.version <= table.features.version {
            return Ok(false);
        }
        // After another change, such as that of a scheduled backup, only the caller's record is old.
        // Its conditional write then fails, and it begins again.
        let latest = self.directory.look_up(table.name.clone(), deadline).await?;
        Ok(latest.is_none_or(|it| known.version > it.value.features.version))
    }

    /// Fails if the shards may have an index or a stream that this record lacks.
    pub(crate) async fn confirm_features(
        &self,
        table: &Table,
        deadline: Instant,
    ) -> Result<(), Error> {
        let has_served = match table.state {
            TableState::Available => true,
            TableState::Creating => self
                .directory
                .confirm_new(table.id, deadline)
                .await
                .is_err(),
            TableState::Deleting => false,
        };
        if has_served
            && self.features_of_shards(table, deadline).await?.version > table.features.version
        {
            return Err(outdated_record());
        }
        Ok(())
    }

    /// Fails if the nodes have a shard that this record lacks, as one from before a recovery does.
    pub(crate) async fn confirm_shards(
        &self,
        table: &Table,
        deadline: Instant,
    ) -> Result<(), Error> {
        let known = Arc::clone(&self.directory.snapshot());
        let question = Question::replicas(Some(table.id)).before(deadline);
        let answers = self
            .data_nodes
            .ask(Purpose::Report(&known), &known.live, question)
            .await;
        for answer in answers.values().flatten() {
            let running = answer.replicas.iter().map(|it| it.shard);
            let mut shards = running.chain(answer.quarantined_replicas.iter().map(|it| it.shard));
            if shards.any(|it| table.fate(it) == Fate::Unknown) {
                return Err(outdated_record());
            }
        }
        Ok(())
    }

    /// The error for a table that the directory lacks.
    pub(crate) fn missing(&self, table: TableId) -> Error {
        if self.directory.may_return(table) {
            not_known_yet()
        } else {
            gone()
        }
    }

    /// A replica may lag, so it answers only if no leader does.
    async fn features_of_shards(
        &self,
        table: &Table,
        deadline: Instant,
    ) -> Result<Features, Error> {
        let ask =
            |consistency, deadline| {
                let shards = table.shards.iter().take(ASKED_SHARDS);
                select_ok(shards.map(|it| {
                    Box::pin(self.read_features(table, it.number, consistency, deadline))
                }))
            };
        let sooner = deadline - deadline.saturating_duration_since(Instant::now()) / 4;
        let (known, _) = match ask(Consistency::Strong, sooner).await {
            Ok(answer) => answer,
            Err(_) => ask(Consistency::Eventual, deadline).await?,
        };
        Ok(known)
    }

    /// The features of a shard, or of a descendant if it has split.
    async fn read_features(
        &self,
        table: &Table,
        mut shard: u32,
        consistency: Consistency,
        deadline: Instant,
    ) -> Result<Features, Error> {
        let mut table = Cow::Borrowed(table);
        loop {
            let error = match self
                .read_progress(&table, shard, consistency, deadline)
                .await
            {
                Ok((features, _)) => return Ok(features),
                Err(error) => error,
            };
            let has_split = error
                .moved_at()
                .is_some_and(|at| table.to_mut().split(shard, at));
            let child = table.continuing(shard).filter(|_| has_split);
            shard = child.ok_or(error)?.number;
        }
    }

    pub(crate) async fn read_progress(
        &self,
        table: &Table,
        shard: u32,
        consistency: Consistency,
        deadline: Instant,
    ) -> Result<(Features, Progress), Error> {
        let read = Operation::Read(Read::Progress { consistency });
        progress_in(self.send(table, shard, read, deadline).await?)
    }

    /// Sends an operation to a shard of exactly this table, whichever table has its name by now.
    /// The caller gets `MOVED`, because only it knows which of the new shards it needs.
    pub(crate) async fn send(
        &self,
        table: &Table,
        number: u32,
        operation: Operation,
        deadline: Instant,
    ) -> Result<Response, Error> {
        let request = request_to(table, number, operation, deadline)?;
        let reread = || self.reread(table, number, deadline);
        response_at(self.data_nodes.run(request, reread).await)
    }

    /// The same for background work that sends or fetches many bytes.
    pub(crate) async fn send_bulk(
        &self,
        table: &Table,
        number: u32,
        operation: Operation,
    ) -> Result<Response, Error> {
        let deadline = bulk_deadline();
        let request = request_to(table, number, operation, deadline)?;
        let reread = || self.reread(table, number, deadline);
        response_at(self.data_nodes.run_bulk(request, reread).await)
    }

    /// Reads the table's record again, because no replica knows this shard.
    pub(crate) async fn reread(&self, table: &Table, shard: u32, deadline: Instant) -> Reread {
        let name = &table.name;
        // Not the whole deadline of the request: if ZooKeeper does not answer, the router asks the
        // replicas again.
        let deadline = deadline.min(Instant::now() + self.options.timing.attempt_timeout);
        match self.directory.look_up(name.clone(), deadline).await {
            Ok(Some(found)) if found.value.id == table.id => match found.value.state {
                TableState::Available | TableState::Creating => {
                    moved(&found.value, shard).map_or(Reread::Same, Reread::Gone)
                }
                TableState::Deleting => Reread::Gone(being_deleted(name)),
            },
            Ok(Some(_)) => Reread::Replaced,
            Ok(None) => Reread::Gone(not_found(name)),
            Err(_) => Reread::Same,
        }
    }
}
