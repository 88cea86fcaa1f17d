//! Writes the lines of a plan, many at once. Their keys differ, so their order is free.
//!
//! The writer works in rounds. One batch of the journal notes the calls that have ended, and those
//! that the round starts. Once that is on the disk, the started calls fill the [`Queue`]'s batches.
//! While the disk syncs, more calls end, so a slow disk makes larger rounds.

use std::cell::Cell;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use dynamodb::partiql::BulkStatement;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use tokio::time::{sleep, timeout};

use super::call::{Call, End, is_of_one_item};
use super::journal::{Journal, LineId};
use super::new_file::NewFile;
use super::plan::{Line, Plan};
use super::progress::{Attempt, Caution, Course, Progress};
use super::reread::BATCH_LINES;
use super::room::Room;
use super::tally::Tally;
use super::target::Target;
use super::{Options, Verb};
use crate::commands::Context;
use crate::commands::backup::wait;
use crate::commands::call::batch::{Queue, Support};
use crate::commands::call::too_old;
use crate::commands::changes::interruption;
use crate::failure::Failure;
use crate::moment;

/// The client sends one request for at most this long, whatever `--timeout` is, because it can't
/// renew the identity.
const SEND_TIMEOUT: Duration = Duration::from_secs(20);
/// A round reads at most this many lines, so that it holds the journal briefly.
const MAX_LINES_IN_ROUND: usize = 1024;
/// If the cluster refuses so many lines, the writer goes by this computer's clock.
const MAX_PROBES: usize = 100;
/// A launcher such as npm's passes Ctrl-C on, so the same one can arrive twice within this time.
const SAME_SIGNAL: Duration = Duration::from_secs(1);

pub(in crate::commands) struct Writer<'a> {
    pub(super) context: &'a Context,
    pub(super) verb: Verb,
    pub(super) target: &'a Target,
    pub(super) options: &'a Options,
    pub(super) journal: &'a Journal,
    pub(super) queue: Rc<Queue>,
    pub(super) overwrites: bool,
    pub(super) ignores_journal: bool,
    /// The statement of `bulk`.
    pub(in crate::commands) statement: Option<&'a BulkStatement>,
    /// By how many milliseconds the cluster's clock is ahead.
    clock_offset: i64,
    /// The scope of this caller's identities, if the router has named it.
    scope: Option<u32>,
    /// No call starts, and none is sent again unless its outcome is unknown.
    pub(super) is_stopping: Cell<bool>,
}

impl<'a> Writer<'a> {
    pub(in crate::commands) fn new(
        context: &'a Context,
        verb: Verb,
        target: &'a Target,
        options: &'a Options,
        journal: &'a Journal,
    ) -> Self {
        let client = context.client.with_timeout(send_timeout(context));
        Self {
            context,
            verb,
            target,
            options,
            journal,
            queue: Rc::new(Queue::new(client, &target.name)),
            overwrites: false,
            ignores_journal: false,
            statement: None,
            clock_offset: 0,
            scope: None,
            is_stopping: Cell::new(false),
        }
    }

    /// The same writer without `--overwrite` and without a statement's conditions.
    pub(super) fn plain(&self) -> Self {
        Self {
            overwrites: false,
            statement: None,
            queue: Rc::clone(&self.queue),
            is_stopping: self.is_stopping.clone(),
            ..*self
        }
    }

    /// Learns the cluster's time from the dry run of a line. Fails if the router is too old for this plan.
    pub(in crate::commands) async fn prepare(&mut self, plan: &Plan) -> Result<(), Failure> {
        let first = plan
            .lines()?
            .take(MAX_PROBES)
            .map(|line| line.map(|it| it.change));
        for change in plan.preview.sample.clone().map(Ok).into_iter().chain(first) {
            let response = match self.look(&change?).await {
                Err(failure) if is_of_one_item(&failure) => continue,
                response => response?,
            };
            let issuing = response.issuing.ok_or_else(too_old)?;
            self.clock_offset = issuing.now_millis.wrapping_sub(moment::now()).cast_signed();
            self.scope = Some(issuing.scope);
            break;
        }
        Ok(())
    }

    /// Goes on until all lines have ended, a call fails, or `interrupted` is ready. `held_back` gets
    /// the finished lines whose items are as before, and `conflicts` the others that were not written.
    pub(in crate::commands) async fn run(
        &self,
        plan: &Plan,
        interrupted: impl Future<Output = Failure>,
        tally: &mut Tally,
        conflicts: &mut NewFile,
        held_back: &mut NewFile,
    ) -> Result<(), Failure> {
        // The queue comes first, so that a round gets all responses that have arrived.
        tokio::select! {
            biased;
            never = self.queue.serve() => match never {},
            ended = self.run_rounds(plan, interrupted, tally, conflicts, held_back) => ended,
        }
    }

    async fn run_rounds(
        &self,
        plan: &Plan,
        interrupted: impl Future<Output = Failure>,
        tally: &mut Tally,
        conflicts: &mut NewFile,
        held_back: &mut NewFile,
    ) -> Result<(), Failure> {
        let mut interrupted = pin!(interrupted);
        let bar = wait::bar("items");
        bar.set_length(plan.preview.counts.total());
        let mut lines = plan.lines()?.peekable();
        let mut room = Room::new(self.verb.direction(), self.caution(), self.options.rate);
        let mut calls = FuturesUnordered::new();
        let mut ended: Vec<(Call, End)> = Vec::new();
        let mut stop: Option<Failure> = None;
        let mut patience = pin!(self.patience());
        loop {
            for (call, end) in &ended {
                room.release(call);
                self.context.throttle.note_progress();
                let failure = match end {
                    End::Failed(failure) => Some(failure.clone()),
                    End::Conflict | End::Expired | End::Refused(_) | End::Uncertain => {
                        conflicts.add(&call.left_line()).err()
                    }
                    End::HeldBack => held_back.add(&call.text).err(),
                    End::Written | End::DoneAlready | End::FinishedEarlier => None,
                };
                stop = stop.or(failure.map(|it| self.stop(it)));
                tally.add(&call.change, end);
            }
            room.has_batches = self.queue.support() == Support::Confirmed;
            let started = self.journal.batch(|| {
                ended
                    .drain(..)
                    .try_for_each(|(call, end)| self.note_end(&call, &end))?;
                self.start(&mut lines, &mut room)
            });
            let (mut finished, unfinished): (Vec<_>, Vec<_>) =
                started?.into_iter().partition(|it| it.finished.is_some());
            while !finished.is_empty() {
                let batch = finished.split_off(finished.len().saturating_sub(BATCH_LINES));
                calls.push(self.reread(batch).boxed_local());
            }
            for mut call in unfinished {
                let single = async move {
                    let end = self.call(&mut call).await;
                    vec![(call, end)]
                };
                calls.push(single.boxed_local());
            }
            bar.set_position(tally.total());

            let may_start = stop.is_none() && lines.peek().is_some();
            if calls.is_empty() && !may_start {
                return stop.map_or(Ok(()), Err);
            }
            tokio::select! {
                biased;
                failure = &mut interrupted, if stop.is_none() => stop = Some(self.stop(failure)),
                Some(first) = calls.next() => ended.extend(first),
                () = room.until_free(), if may_start => {}
                () = &mut patience, if stop.is_some() => calls.clear(),
            }
            // The connection's task delivers the responses that have arrived meanwhile.
            tokio::task::yield_now().await;
            while let Some(Some(next)) = calls.next().now_or_never() {
                ended.extend(next);
            }
        }
    }

    fn stop(&self, failure: Failure) -> Failure {
        self.is_stopping.set(true);
        failure
    }

    /// How long the running calls may still take after a stop, unless Ctrl-C follows. A batch is
    /// answered only when its slowest shard has answered or run out of time.
    async fn patience(&self) {
        let interrupted = async {
            sleep(SAME_SIGNAL).await;
            Ok::<_, Failure>(interruption()?.await)
        };
        _ = timeout(send_timeout(self.context), interrupted).await;
    }

    /// Reads lines while there is room, and notes their writes as begun.
    fn start(
        &self,
        lines: &mut impl Iterator<Item = Result<Line, Failure>>,
        room: &mut Room,
    ) -> Result<Vec<Call>, Failure> {
        let direction = self.verb.direction();
        let caution = self.caution();
        let mut started = Vec::new();
        for _ in 0..MAX_LINES_IN_ROUND {
            if self.is_stopping.get() || !room.is_free() {
                break;
            }
            let Some(Line { text, mut change }) = lines.next().transpose()? else {
                break;
            };
            let id = LineId::of(&self.target.id, &change);
            let mut progress = self.journal.get(id)?;
            progress.fit(&change, direction);
            let finished = progress.finished_part(&change, direction);
            let finished = finished.filter(|_| !self.ignores_journal);
            let is_guessed = progress.is_guessed(direction);
            let next = self.new_attempt();
            let course = if finished.is_none() || progress.narrow(&mut change, direction) {
                progress.course(&change, caution, next)
            } else {
                progress.course_if_finished(caution)
            };
            let opposing = progress.opposing(next).filter(|_| !self.options.dry_run);
            let begun = match course {
                // The journal keeps an opposing write until the call has stopped it.
                _ if self.options.dry_run || opposing.is_some() => None,
                Course::Write => {
                    let before = progress.begin(next);
                    self.journal.put(id, &progress)?;
                    Some((next, before))
                }
                Course::Repeat(attempt) => Some((attempt, progress.before_repeated())),
                Course::LookOnly | Course::LookFirst | Course::Uncertain | Course::Reread => None,
            };
            let (attempt, before) = begun.unzip();
            let call = Call {
                id,
                change,
                text,
                finished,
                is_guessed,
                opposing,
                course,
                attempt,
                before: before.unwrap_or_default(),
                is_in_doubt: attempt.is_some() && course != Course::Write,
            };
            room.take(&call);
            started.push(call);
        }
        Ok(started)
    }

    fn note_end(&self, call: &Call, end: &End) -> Result<(), Failure> {
        let is_finished = matches!(end, End::Written | End::DoneAlready);
        let has_failed = call.attempt.is_some() && !call.is_in_doubt && *end != End::Uncertain;
        let is_doubted = call.course == Course::Reread && *end == End::Uncertain;
        if self.options.dry_run || !(is_finished || has_failed || is_doubted) {
            return Ok(());
        }
        self.journal.change(call.id, |progress: &mut Progress| {
            if is_finished {
                progress.finish(&call.change, self.verb.direction());
            } else if is_doubted {
                // Without a scope, no run sends it.
                progress.begun.get_or_insert(Attempt {
                    scope: None,
                    ..self.new_attempt()
                });
            } else {
                progress.withdraw(call.attempt, &call.before);
            }
        })
    }

    pub(super) fn caution(&self) -> Caution {
        match self.statement {
            Some(statement) if statement.reads_what_it_sets() => Caution::AtMostOnce,
            Some(_) => Caution::Exact,
            None if self.ignores_journal => Caution::None,
            None if self.overwrites => Caution::UnlessNamed,
            None => Caution::NoSecondInsert,
        }
    }

    pub(super) fn new_attempt(&self) -> Attempt {
        Attempt {
            direction: self.verb.direction(),
            token: rand::random(),
            issued_millis: self.now_millis(),
            scope: self.scope,
        }
    }

    /// The cluster's time.
    pub(super) fn now_millis(&self) -> u64 {
        moment::now().saturating_add_signed(self.clock_offset)
    }
}

fn send_timeout(context: &Context) -> Duration {
    context.data_timeout.min(SEND_TIMEOUT)
}
