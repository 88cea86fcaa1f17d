//! A reader's tasks: one for each shard, one for the list of shards, one for the children of ended
//! shards, and one for the table. So an unavailable shard holds up no other.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use locks::watch;
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep, timeout};

use super::cursor::{Cursor, Page, Proof, TRIMMED};
use super::source::{NOT_FOUND, Shards, Source, Status};
use super::{Position, Stage};
use crate::Error;

const SECOND: Duration = Duration::from_secs(1);
/// The pause between looks at a table or a list, while nothing suggests a change.
const ROUTINE: Duration = Duration::from_secs(60);

pub(super) enum Event {
    Page(String, Box<Page>),
    NotFound(String),
    Children(Shards),
    List(Status, Shards),
    /// The stream gets no more records.
    Ending(Error),
}

pub(super) struct Tasks {
    pub(super) source: Source,
    pub(super) events: mpsc::Sender<Event>,
    pub(super) list_soon: Notify,
    pub(super) check_soon: Notify,
}

impl Tasks {
    async fn report(&self, event: Event) {
        // This fails only if the reader was dropped, which aborts the task.
        let _ = self.events.send(event).await;
    }

    pub(super) async fn follow_shard(
        self: Arc<Self>,
        id: String,
        position: Position,
        proof: Proof,
    ) -> Result<(), Error> {
        if position.stage == Stage::Unfinished {
            let cursor = Cursor::new(&id, self.source.is_ours, position.after, proof);
            self.read_to_end(&id, cursor).await?;
        }
        if !self.source.is_ours {
            self.list_soon.notify_one();
            return Ok(());
        }
        loop {
            let (_, mut children) = self.source.list(Some(&id)).await?;
            children.retain(|_, it| it.parent.as_ref() == Some(&id));
            let has_both = children.len() >= 2;
            self.report(Event::Children(children)).await;
            self.list_soon.notify_one();
            if has_both {
                return Ok(());
            }
            sleep(SECOND).await;
        }
    }

    async fn read_to_end(&self, id: &str, mut cursor: Cursor) -> Result<(), Error> {
        let (source, mut not_found) = (&self.source, 0_u64);
        loop {
            match cursor.next(source).await {
                Ok(page) => {
                    let is_last = page.step.is_last;
                    self.report(Event::Page(id.into(), Box::new(page))).await;
                    if is_last {
                        return Ok(());
                    }
                    not_found = 0;
                }
                Err(error) if error.is(NOT_FOUND) => {
                    not_found += 1;
                    if not_found == 30 {
                        let text = format!("{}: waits for the shard {id}: {error}", source.table);
                        source.side.context().watcher.warn(&text);
                    }
                    self.report(Event::NotFound(id.into())).await;
                    self.list_soon.notify_one();
                    self.check_soon.notify_one();
                    sleep(SECOND).await;
                }
                Err(error) if error.is(TRIMMED) => {
                    return Err(source.missed(&format!("the shard {id} has trimmed them")));
                }
                Err(error) if is_unknown_position(&error) => {
                    return Err(source.missed(&format!("the shard {id} lacks the saved position")));
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Asks another server for the children of the shards that have ended. A large table's whole list
    /// takes many seconds. That list still finds late children, and all if the server lacks the filter.
    ///
    /// It sends one request at a time, so that it takes no more turns than the list does.
    pub(super) async fn find_children(
        self: Arc<Self>,
        mut childless: watch::Receiver<BTreeSet<String>>,
    ) -> Result<(), Error> {
        while childless.wait_for(|it| !it.is_empty()).await.is_ok() {
            let round = childless.borrow().clone();
            for id in round {
                if !childless.borrow().contains(&id) {
                    continue;
                }
                let children = match self.source.list(Some(&id)).await {
                    Err(Error::Refused { .. }) => return Ok(()),
                    answer => answer?.1,
                };
                if children.values().any(|it| it.parent.as_ref() != Some(&id)) {
                    return Ok(());
                }
                self.report(Event::Children(children)).await;
            }
            sleep(SECOND / 2).await;
        }
        Ok(())
    }

    /// The pauses grow slowly after a shard has ended, because a second child may be listed late.
    pub(super) async fn list_shards(self: Arc<Self>) -> Result<(), Error> {
        let mut pause = SECOND / 2;
        loop {
            let began = Instant::now();
            let (status, shards) = self.source.list(None).await?;
            // The routine lists of many tables must leave turns for the urgent ones.
            let longest = (began.elapsed() * 20).clamp(ROUTINE, ROUTINE * 5);
            pause = (pause * 2).max(began.elapsed() * 4).min(longest);
            if status != Status::Enabled {
                self.check_soon.notify_one();
            }
            self.report(Event::List(status, shards)).await;
            sleep(SECOND / 2).await;
            if timeout(pause, self.list_soon.notified()).await.is_ok() {
                pause = SECOND / 2;
            }
        }
    }

    /// The stream alone does not tell why it ends. In moto, an old one even seems to stay enabled.
    pub(super) async fn check_table(self: Arc<Self>) -> Result<(), Error> {
        let mut agreeing = 0;
        loop {
            if agreeing == 0 {
                let _ = timeout(ROUTINE, self.check_soon.notified()).await;
            }
            match self.source.reason_to_end().await? {
                None => agreeing = 0,
                Some(_) if agreeing < 3 => agreeing += 1,
                Some(reason) => {
                    self.report(Event::Ending(reason)).await;
                    self.list_soon.notify_one();
                    return Ok(());
                }
            }
            sleep(SECOND).await;
        }
    }
}

/// A source that was set back to an older state refuses a position beyond its end.
fn is_unknown_position(error: &Error) -> bool {
    error.is("ValidationException") && error.to_string().contains("SequenceNumber")
}
