//! The calls for one line. The first attempt shares a batch with other lines, and any later one goes alone.
//!
//! After an unknown outcome, a write is sent again only with the same identity. So its shard applies
//! it once, and returns the outcome of the first attempt. Each new identity is in the journal first.
//! If an outage lasts until the shard forgets the identity, the call goes on as a later run would.

use std::time::Duration;

use client::Reason;
use dynamodb::replace::{Outcome, Response};
use tokio::time::{Instant, sleep};

use super::Verb;
use super::change::Change;
use super::journal::LineId;
use super::progress::{Attempt, Course, Progress};
use super::request::Purpose;
use super::write::Writer;
use crate::commands::call;
use crate::commands::call::batch::{Support, may_pass};
use crate::failure::Failure;

/// An attempt that was certainly not applied gets a new identity at this age. So the identity has
/// most of its life left if a later outcome is unknown.
const RENEW_AFTER_MILLIS: u64 = 10_000;
/// These errors may concern a single item. Any other one ends the command.
const OF_ONE_ITEM: [Reason; 5] = [
    Reason::ConditionFailed,
    Reason::Corruption,
    Reason::InvalidRequest,
    Reason::PermissionDenied,
    Reason::TransactionConflict,
];

/// What has become of a line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum End {
    Written,
    DoneAlready,
    FinishedEarlier,
    /// An earlier run has finished it, but its item is as before that run, or refutes a guess.
    HeldBack,
    Conflict,
    /// `undo` would create the item, and TTL would delete it at once.
    Expired,
    /// With the cause.
    Refused(String),
    Uncertain,
    /// The command must stop.
    Failed(Failure),
}

/// A line that is being written.
pub(super) struct Call {
    pub(super) id: LineId,
    /// Without the paths that earlier runs have finished.
    pub(super) change: Change,
    /// The line as the plan has it.
    pub(super) text: String,
    /// The line with the paths that earlier runs have finished, if there are any.
    pub(super) finished: Option<Change>,
    /// The journal can't tell whether those runs have finished these very paths.
    pub(super) is_guessed: bool,
    /// A write in the other direction that may still be applied.
    pub(super) opposing: Option<Attempt>,
    pub(super) course: Course,
    /// The write that the journal has as begun for this call.
    pub(super) attempt: Option<Attempt>,
    /// The line's entry without that write.
    pub(super) before: Progress,
    /// That write may have been applied, or still may be.
    pub(super) is_in_doubt: bool,
}

impl Call {
    /// The line for the file of conflicts.
    pub(super) fn left_line(&self) -> String {
        if self.course != Course::LookOnly {
            return self.text.clone();
        }
        let mut change = self.change.clone();
        change.mark_uncertain();
        change.line()
    }

    pub(super) fn end_after(&self, failure: Failure) -> End {
        match (is_of_one_item(&failure), self.is_in_doubt) {
            (true, false) => End::Refused(failure.message.replace(char::is_control, " ")),
            // Its own exit code would promise that nothing was written.
            (true, true) => End::Failed(Failure::new(failure.message)),
            (false, _) => End::Failed(failure),
        }
    }
}

impl Writer<'_> {
    pub(super) async fn call(&self, call: &mut Call) -> End {
        match self.follow_course(call).await {
            // The write before this one may have caused the conflict.
            Ok(End::Conflict) if self.statement.is_some() && call.before.begun.is_some() => {
                End::Uncertain
            }
            Ok(end) => end,
            Err(failure) => call.end_after(failure),
        }
    }

    async fn follow_course(&self, call: &mut Call) -> Result<End, Failure> {
        if let Some(attempt) = call.opposing {
            self.stop_opposing(&call.change, attempt).await?;
        }
        let mut first_failure = None;
        loop {
            match call.course {
                Course::Reread => return Ok(End::FinishedEarlier),
                Course::Uncertain => return Ok(End::Uncertain),
                Course::LookOnly => {
                    return Ok(match self.look(&call.change).await?.outcome {
                        Outcome::Unchanged => End::DoneAlready,
                        Outcome::Replaced | Outcome::Conflict => End::Conflict,
                    });
                }
                Course::LookFirst => match self.look(&call.change).await?.outcome {
                    Outcome::Unchanged => return Ok(End::Written),
                    Outcome::Conflict => return Ok(End::Uncertain),
                    Outcome::Replaced => {}
                },
                Course::Write | Course::Repeat(_) => {}
            }
            if let Some(end) = self.write(call, &mut first_failure).await? {
                return Ok(end);
            }
            let progress = Progress {
                begun: call.attempt.take(),
                ..Progress::default()
            };
            call.course = progress.course(&call.change, self.caution(), self.new_attempt());
            call.is_in_doubt = false;
            // Until the cluster is back, the next line would only become uncertain too.
            let waited = first_failure.map_or_default(|it: Instant| it.elapsed());
            let limit = self.context.admin_timeout.saturating_sub(waited);
            self.look_within(&call.change, limit).await?;
        }
    }

    /// Sends the identity of a killed run's write with a request that changes nothing. Afterwards
    /// that write has been applied, or never will be.
    async fn stop_opposing(&self, change: &Change, attempt: Attempt) -> Result<(), Failure> {
        let mut idle = change.clone();
        idle.old = change.wanted(self.verb.direction()).cloned();
        idle.new = idle.old.clone();
        if let Some(paths) = &mut idle.paths {
            paths.truncate(1);
        }
        let request = self.plain().request(&idle, attempt, Purpose::Repetition);
        let request = self.queue.alone(&request).noted_by(&self.context.throttle);
        let mut began = Instant::now();
        let mut backoff = call::BACKOFF;
        while attempt.is_recent(self.now_millis())
            && let Err(failure) = request.send().await
        {
            if !request.may_repeat_after(&failure) || self.is_overdue(&failure, &mut began) {
                return Err(failure.without_codes());
            }
            sleep(environment::jittered(backoff.take())).await;
        }
        Ok(())
    }

    /// Makes a dry run of a line.
    pub(super) async fn look(&self, change: &Change) -> Result<Response, Failure> {
        self.look_within(change, self.context.admin_timeout).await
    }

    async fn look_within(&self, change: &Change, limit: Duration) -> Result<Response, Failure> {
        let request = self.request(change, self.new_attempt(), Purpose::DryRun);
        let dry_run = self.queue.alone(&request).repeated_for(limit);
        let ended = dry_run.waiting_out(&self.context.throttle).parsed().await;
        ended.map_err(Failure::without_codes)
    }

    /// What `--dry-run` does in place of a write.
    async fn rehearse(&self, change: &Change) -> Result<Outcome, Failure> {
        let began = Instant::now();
        if self.queue.support() != Support::Lacking {
            let request = self.request(change, self.new_attempt(), Purpose::DryRun);
            match self.queue.send(request).await {
                Err(failure) if may_pass(&failure) => {}
                ended => return ended.map_err(Failure::without_codes),
            }
        }
        let limit = self.context.admin_timeout.saturating_sub(began.elapsed());
        Ok(self.look_within(change, limit).await?.outcome)
    }

    /// Whether `undo` would create an item that TTL may delete at once.
    async fn would_expire(&self, change: &Change) -> Result<bool, Failure> {
        let may_create = change.paths.is_none() && (change.new.is_none() || self.overwrites);
        let is_expired = |old| self.target.expiry.may_delete(old, self.now_millis());
        if self.verb != Verb::Undo || !may_create || !change.old.as_ref().is_some_and(is_expired) {
            return Ok(false);
        }
        Ok(self.target.read_item(self.context, change).await?.is_none())
    }

    /// Returns `None` if the outcome is unknown, and the shard may have forgotten the write.
    async fn write(
        &self,
        call: &mut Call,
        first_failure: &mut Option<Instant>,
    ) -> Result<Option<End>, Failure> {
        if self.would_expire(&call.change).await? {
            return Ok(Some(End::Expired));
        }
        if self.options.dry_run {
            return Ok(Some(self.end_of(self.rehearse(&call.change).await?)));
        }
        let mut backoff = call::BACKOFF;
        let mut is_spent = false;
        loop {
            let is_old = |it: &Attempt| it.issued_millis + RENEW_AFTER_MILLIS < self.now_millis();
            let usable = call
                .attempt
                .filter(|it| call.is_in_doubt || !(is_spent || is_old(it)));
            let attempt = usable.map_or_else(|| self.begin_again(call), Ok)?;
            call.attempt = Some(attempt);

            let was_in_doubt = std::mem::replace(&mut call.is_in_doubt, true);
            let purpose = if was_in_doubt {
                Purpose::Repetition
            } else {
                Purpose::Write
            };
            let request = self.request(&call.change, attempt, purpose);
            let is_first = first_failure.is_none() && !was_in_doubt;
            let ended = if is_first && self.queue.support() != Support::Lacking {
                self.queue.send(request).await
            } else {
                let alone = self.queue.alone(&request).noted_by(&self.context.throttle);
                match alone.send().await {
                    Ok(response) => Ok(call::parse::<Response>(&response)?.outcome),
                    Err(failure) => Err(failure),
                }
            };
            let failure = match ended {
                Ok(outcome) => {
                    call.is_in_doubt = false;
                    return Ok(Some(self.end_of(outcome)));
                }
                Err(failure) => failure,
            };
            // The shard remembers a failed condition, so no attempt with this identity can succeed.
            is_spent = failure.is(Reason::ConditionFailed);
            let is_unknown = failure.is(Reason::OutcomeUnknown);
            call.is_in_doubt = !is_spent && (was_in_doubt || is_unknown);

            let since = first_failure.get_or_insert_with(Instant::now);
            // The next request differs: it has a new identity, or says that it repeats this one.
            if !(is_spent || may_pass(&failure)) || self.is_overdue(&failure, since) {
                return Err(failure.without_codes());
            }
            if self.is_stopping.get() && !call.is_in_doubt {
                return Err(Failure::new("interrupted"));
            }
            if call.is_in_doubt && !attempt.is_recent(self.now_millis()) {
                return Ok(None);
            }
            sleep(environment::jittered(backoff.take())).await;
        }
    }

    /// Whether a request that has failed since this time must give up. Lines compete for what a limit
    /// allows, so the wait of a throttled one begins anew while others are served.
    fn is_overdue(&self, failure: &Failure, since: &mut Instant) -> bool {
        if failure.is(Reason::Overloaded) {
            *since = self.context.throttle.start_of_wait(*since);
        }
        since.elapsed() >= self.context.admin_timeout
    }

    /// The call's attempt, if it has one, has certainly failed.
    fn begin_again(&self, call: &mut Call) -> Result<Attempt, Failure> {
        let attempt = self.new_attempt();
        let note = || {
            self.journal.change(call.id, |progress| {
                progress.withdraw(call.attempt, &call.before);
                call.before = progress.begin(attempt);
            })
        };
        self.journal.batch(note).map(|()| attempt)
    }

    fn end_of(&self, outcome: Outcome) -> End {
        match outcome {
            Outcome::Replaced => End::Written,
            Outcome::Unchanged if self.statement.is_none() => End::DoneAlready,
            // A client has made the write of `bulk`, so `undo` must not take it back.
            Outcome::Unchanged | Outcome::Conflict => End::Conflict,
        }
    }
}

pub(super) fn is_of_one_item(failure: &Failure) -> bool {
    OF_ONE_ITEM.map(Reason::as_str).contains(&failure.reason)
}
