//! Scripts of events, each with the policy's expected steps.

use super::*;
use Kind::{ConsistentRead, EventualRead, Write};
use model::{CancellationReason, TransactionId};

const A: NodeId = NodeId(0xa);
const B: NodeId = NodeId(0xb);
const C: NodeId = NodeId(0xc);

/// A running request at a point in time.
struct Script {
    policy: Policy,
    now: u64,
    step: Step,
}

fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn limits() -> Limits {
    Limits {
        deadline: millis(5000),
        attempt_timeout: millis(1000),
        write_wait: Duration::ZERO,
        backoff: Backoff::new(millis(10), millis(200)),
        unreachable_patience: millis(1000),
        may_take_long: false,
        is_bulk: false,
    }
}

fn begin(kind: Kind) -> Script {
    begin_with(kind, [(A, false), (B, false), (C, false)])
}

fn begin_with(kind: Kind, replicas: [(NodeId, bool); 3]) -> Script {
    let mut policy = Policy::new(kind, limits(), replicas);
    let step = policy.step(Duration::ZERO, Event::Begin);
    Script {
        policy,
        now: 0,
        step,
    }
}

impl Script {
    fn at(mut self, now: u64) -> Self {
        self.now = now;
        self
    }

    fn event(mut self, event: Event) -> Self {
        self.step = self.policy.step(millis(self.now), event);
        self
    }

    fn ended(self, node: NodeId, outcome: Outcome) -> Self {
        self.event(Event::Ended(node, outcome))
    }

    fn says(self, node: NodeId, reason: Reason) -> Self {
        self.ended(node, refusal(reason, None))
    }

    fn says_leader_is(self, node: NodeId, leader: NodeId) -> Self {
        self.ended(node, refusal(Reason::NoLeader, Some(leader)))
    }

    fn has_old_data(self, node: NodeId, applied: u64) -> Self {
        self.refuses(node, Refusal::Behind { applied })
    }

    /// The shard itself has refused.
    fn refuses(self, node: NodeId, refusal: Refusal) -> Self {
        let result = Ok(Response::Refused(refusal));
        let leader = None;
        self.ended(
            node,
            Outcome::Answer(Answer {
                demand: environment::Demand::default(),
                index: 0,
                leader,
                result,
            }),
        )
    }

    fn succeeds(self, node: NodeId) -> Self {
        self.ended(node, success())
    }

    fn unreachable(self, node: NodeId) -> Self {
        self.ended(node, Outcome::NotSent(NotSent::Unreachable))
    }

    fn lost(self, node: NodeId) -> Self {
        self.ended(node, Outcome::Lost)
    }

    fn time_up(self) -> Self {
        self.event(Event::TimeUp)
    }

    /// The timer ends while these nodes are known to work.
    fn busy(mut self, nodes: &[NodeId]) -> Self {
        self.policy
            .observe(millis(self.now), |it| nodes.contains(&it.node));
        self.time_up()
    }

    #[track_caller]
    fn token(self, is_given: bool) -> Self {
        assert_eq!(self.step, Step::TakeToken);
        self.event(Event::Token(is_given))
    }

    /// Expects that the operation is sent to this node, with this time limit for its answer.
    #[track_caller]
    fn sends(self, node: NodeId, until: u64) -> Self {
        assert_eq!(self.step, Step::Send(node, millis(until)));
        self
    }

    /// The same, but the node must answer even if its data is old.
    #[track_caller]
    fn takes_old_data_of(self, node: NodeId, until: u64) -> Self {
        let step = Step::SendEvenIfBehind(node, millis(until));
        assert_eq!(self.step, step);
        self
    }

    #[track_caller]
    fn waits(self, until: u64) -> Self {
        assert_eq!(self.step, Step::Wait(millis(until)));
        self
    }

    #[track_caller]
    fn reads_table(self) -> Self {
        assert_eq!(self.step, Step::ReadTable);
        self
    }

    #[track_caller]
    fn restarts(self) {
        assert_eq!(self.step, Step::Restart);
    }

    #[track_caller]
    fn done(self) {
        assert_eq!(
            self.step,
            Step::Finish(Ok(Response::Applied { version: 7 }))
        );
    }

    #[track_caller]
    fn fails(self, reason: Reason) {
        match self.step {
            Step::Finish(Err(error)) => assert_eq!(error.reason, reason, "{error}"),
            Step::Finish(Ok(Response::Refused(refusal))) => {
                assert_eq!(Error::from(refusal).reason, reason);
            }
            step => panic!("{step:?}"),
        }
    }
}

fn refusal(reason: Reason, leader: Option<NodeId>) -> Outcome {
    Outcome::Answer(Answer {
        demand: environment::Demand::default(),
        index: 0,
        leader,
        result: Err(Error::new(reason, "as the node says")),
    })
}

fn answer(response: Response) -> Outcome {
    Outcome::Answer(Answer {
        demand: environment::Demand::default(),
        index: 0,
        leader: Some(A),
        result: Ok(response),
    })
}

fn success() -> Outcome {
    answer(Response::Applied { version: 7 })
}

const CONFLICT: Refusal = Refusal::TransactionConflict(TransactionId(1));

#[test]
fn the_first_choice_is_asked_and_its_success_is_the_answer() {
    for kind in [Write, ConsistentRead, EventualRead] {
        begin(kind).sends(A, 1000).at(3).succeeds(A).done();
    }
}

#[test]
fn a_replica_that_names_the_leader_is_believed_next() {
    begin(Write)
        .says_leader_is(A, C)
        .sends(C, 1000)
        .succeeds(C)
        .done();
}

#[test]
fn a_named_leader_that_was_asked_in_this_round_is_not_asked_twice() {
    begin(Write)
        .says(A, Reason::NoLeader)
        .says_leader_is(B, A)
        .sends(C, 1000);
}

#[test]
fn an_election_is_waited_for_in_rounds_with_growing_pauses() {
    begin(Write)
        .says(A, Reason::NoLeader)
        .sends(B, 1000)
        .says(B, Reason::NoLeader)
        .sends(C, 1000)
        .says(C, Reason::NoLeader)
        .waits(10)
        .at(10)
        .time_up()
        .sends(A, 1010)
        .says(A, Reason::NoLeader)
        .says(B, Reason::NoLeader)
        .says(C, Reason::NoLeader)
        .waits(30)
        .at(30)
        .time_up()
        .sends(A, 1030)
        .succeeds(A)
        .done();
}

#[test]
fn no_quorum_is_answered_when_all_in_reach_say_so_and_not_at_the_deadline() {
    for kind in [Write, ConsistentRead] {
        begin(kind)
            .unreachable(A)
            .sends(B, 1000)
            .says(B, Reason::NoQuorum)
            .sends(C, 1000)
            .unreachable(C)
            .fails(Reason::NoQuorum);
    }
}

#[test]
fn one_replica_without_quorum_is_not_the_shard() {
    begin(Write)
        .says(A, Reason::NoQuorum)
        .sends(B, 1000)
        .succeeds(B)
        .done();
    begin(Write)
        .says(A, Reason::NoQuorum)
        .says(B, Reason::NoLeader)
        .says(C, Reason::NoQuorum)
        .waits(10);
}

#[test]
fn suspects_are_not_waited_for_once_the_others_have_no_quorum() {
    begin_with(Write, [(A, false), (B, true), (C, true)])
        .says(A, Reason::NoQuorum)
        .fails(Reason::NoQuorum);
    // But they are asked if that may help.
    begin_with(Write, [(A, false), (B, true), (C, true)])
        .says(A, Reason::NoLeader)
        .sends(B, 1000);
}

#[test]
fn replicas_out_of_reach_are_waited_for_a_little() {
    begin(ConsistentRead)
        .unreachable(A)
        .unreachable(B)
        .unreachable(C)
        .waits(10)
        .at(1000)
        .time_up()
        .unreachable(A)
        .unreachable(B)
        .unreachable(C)
        .fails(Reason::NoQuorum);
}

#[test]
fn a_write_that_was_lost_is_sent_again_and_its_success_is_its_own() {
    begin(Write).lost(A).sends(B, 1000).succeeds(B).done();
}

#[test]
fn after_a_lost_attempt_no_refusal_is_passed_on_as_certain() {
    let lost = || begin(Write).lost(A);
    lost()
        .says(B, Reason::InvalidRequest)
        .fails(Reason::OutcomeUnknown);
    lost()
        .says(B, Reason::NoQuorum)
        .says(C, Reason::NoQuorum)
        .waits(10)
        .at(5000)
        .time_up()
        .fails(Reason::OutcomeUnknown);
    lost()
        .says(B, Reason::ShardNotHosted)
        .says(C, Reason::ShardNotHosted)
        .reads_table()
        .event(Event::TableGone(Error::new(Reason::TableNotFound, "")))
        .fails(Reason::OutcomeUnknown);
    lost()
        .says(B, Reason::ShardNotHosted)
        .says(C, Reason::ShardNotHosted)
        .reads_table()
        .event(Event::TableReplaced)
        .fails(Reason::OutcomeUnknown);
}

#[test]
fn an_unknown_outcome_at_the_node_is_one_here() {
    begin(Write)
        .says(A, Reason::OutcomeUnknown)
        .sends(B, 1000)
        .at(5000)
        .says(B, Reason::NoLeader)
        .fails(Reason::OutcomeUnknown);
}

#[test]
fn a_write_older_than_the_shards_memory_is_not_sent_again() {
    let script = begin(Write).refuses(A, Refusal::Expired);
    let expired = Response::Refused(Refusal::Expired);
    assert_eq!(script.step, Step::Finish(Ok(expired)));
    let script = begin(Write).lost(A).refuses(B, Refusal::Expired);
    assert!(matches!(script.step, Step::Finish(Err(_))));
    script.fails(Reason::OutcomeUnknown);
}

#[test]
fn a_read_has_no_unknown_outcome() {
    begin(ConsistentRead)
        .lost(A)
        .says(B, Reason::OutcomeUnknown)
        .lost(C)
        .waits(10)
        .at(5000)
        .time_up()
        .fails(Reason::NoQuorum);
    begin(ConsistentRead)
        .lost(A)
        .says(B, Reason::NoLeader)
        .at(5000)
        .time_up()
        .fails(Reason::NoLeader);
}

#[test]
fn a_silent_replica_is_kept_listening_to_beside_the_next() {
    begin(Write)
        .sends(A, 1000)
        .at(1000)
        .time_up()
        .sends(B, 2000)
        .at(1500)
        .succeeds(A)
        .done();
}

#[test]
fn a_consistent_read_outlasts_a_leader_that_hangs() {
    begin(ConsistentRead)
        .at(1000)
        .time_up()
        .at(2000)
        .time_up()
        .at(3000)
        .time_up()
        .waits(3010)
        .succeeds(B)
        .done();
}

#[test]
fn a_late_refusal_of_a_silent_replica_changes_nothing_for_the_current_one() {
    begin(Write)
        .at(1000)
        .time_up()
        .sends(B, 2000)
        .at(1500)
        .says(A, Reason::NoLeader)
        .waits(2000)
        .at(1800)
        .says(B, Reason::NoQuorum)
        .sends(C, 2800)
        .says(C, Reason::NoQuorum)
        .waits(1810);
}

#[test]
fn a_write_whose_silent_attempt_was_refused_in_the_end_is_certain_again() {
    begin(Write)
        .at(1000)
        .time_up()
        .sends(B, 2000)
        .says(A, Reason::NoQuorum)
        .says(B, Reason::NoQuorum)
        .says(C, Reason::NoQuorum)
        .fails(Reason::NoQuorum);
}

#[test]
fn a_write_that_still_waits_for_an_answer_is_unknown_at_the_deadline() {
    begin(Write)
        .at(1000)
        .time_up()
        .says(B, Reason::NoQuorum)
        .says(C, Reason::NoQuorum)
        .waits(1010)
        .at(5000)
        .time_up()
        .fails(Reason::OutcomeUnknown);
}

#[test]
fn a_deadline_with_certain_refusals_only_names_the_last() {
    begin(Write)
        .says(A, Reason::NoLeader)
        .says(B, Reason::NoLeader)
        .at(5000)
        .says(C, Reason::NoLeader)
        .fails(Reason::NoLeader);
}

#[test]
fn the_table_is_read_again_once_when_no_replica_holds_the_shard() {
    let not_hosted = |kind| {
        begin(kind)
            .says(A, Reason::ShardNotHosted)
            .says(B, Reason::ShardNotHosted)
            .unreachable(C)
            .reads_table()
    };
    not_hosted(Write)
        .event(Event::TableGone(Error::new(Reason::TableNotFound, "")))
        .fails(Reason::TableNotFound);
    not_hosted(EventualRead)
        .event(Event::TableReplaced)
        .restarts();
    not_hosted(Write)
        .event(Event::SameTable)
        .waits(10)
        .at(10)
        .time_up()
        .says(A, Reason::ShardNotHosted)
        .says(B, Reason::ShardNotHosted)
        .says(C, Reason::ShardNotHosted)
        .waits(30)
        .at(5000)
        .time_up()
        .fails(Reason::NoQuorum);
}

#[test]
fn a_damaged_replica_is_passed_over_and_three_are_corruption() {
    begin(EventualRead)
        .says(A, Reason::Corruption)
        .succeeds(B)
        .done();
    begin(Write)
        .says(A, Reason::Corruption)
        .says(B, Reason::Corruption)
        .says(C, Reason::Corruption)
        .fails(Reason::Corruption);
}

#[test]
fn overload_is_passed_on_at_once_but_an_eventual_get_asks_the_others() {
    begin(Write)
        .says(A, Reason::Overloaded)
        .fails(Reason::Overloaded);
    begin(ConsistentRead)
        .ended(A, Outcome::NotSent(NotSent::Overloaded))
        .fails(Reason::Overloaded);
    begin(EventualRead)
        .says(A, Reason::Overloaded)
        .succeeds(B)
        .done();
    begin(EventualRead)
        .says(A, Reason::Overloaded)
        .says(B, Reason::Overloaded)
        .unreachable(C)
        .fails(Reason::Overloaded);
    // A write that may have been applied continues until the outcome is known.
    begin(Write)
        .lost(A)
        .says(B, Reason::Overloaded)
        .sends(C, 1000);
}

#[test]
fn a_full_disk_is_told_to_who_writes() {
    begin(Write)
        .says(A, Reason::StorageFull)
        .fails(Reason::StorageFull);
    begin(Write)
        .lost(A)
        .says(B, Reason::StorageFull)
        .sends(C, 1000)
        .succeeds(C)
        .done();
}

#[test]
fn a_replica_that_is_behind_is_passed_over() {
    begin(EventualRead)
        .has_old_data(A, 7)
        .sends(B, 1000)
        .has_old_data(B, 9)
        .sends(C, 1000)
        .succeeds(C)
        .done();
}

#[test]
fn if_all_are_behind_the_one_with_the_newest_data_answers() {
    let all = || begin(EventualRead).has_old_data(A, 7).has_old_data(B, 9);
    all()
        .has_old_data(C, 8)
        .takes_old_data_of(B, 1000)
        .succeeds(B)
        .done();
    for reason in [Reason::NoLeader, Reason::Corruption, Reason::NoQuorum] {
        all().says(C, reason).takes_old_data_of(B, 1000);
    }
    all().unreachable(C).takes_old_data_of(B, 1000);
    all().lost(C).takes_old_data_of(B, 1000);
    // A node with a full queue may hang for a long time.
    all()
        .ended(C, Outcome::NotSent(NotSent::Overloaded))
        .takes_old_data_of(B, 1000);
}

#[test]
fn a_silent_replica_keeps_nobody_from_old_data_for_long() {
    begin(EventualRead)
        .has_old_data(A, 7)
        .has_old_data(B, 9)
        .at(1000)
        .time_up()
        .takes_old_data_of(B, 2000)
        // Its late answer still counts.
        .succeeds(C)
        .done();
    // A node that was silent before gets even less time.
    begin_with(EventualRead, [(A, false), (B, true), (C, true)])
        .has_old_data(A, 7)
        .sends(B, 250)
        .at(250)
        .time_up()
        .sends(C, 500)
        .at(500)
        .time_up()
        .takes_old_data_of(A, 1500);
}

#[test]
fn no_old_data_is_taken_while_a_replica_has_only_too_much_to_do() {
    begin(EventualRead)
        .has_old_data(A, 7)
        .has_old_data(B, 9)
        .says(C, Reason::Overloaded)
        .fails(Reason::Overloaded);
}

#[test]
fn the_next_newest_answers_if_the_newest_can_not() {
    let fails_again = begin(EventualRead)
        .has_old_data(A, 7)
        .has_old_data(B, 9)
        .unreachable(C)
        .takes_old_data_of(B, 1000)
        .lost(B)
        .takes_old_data_of(A, 1000)
        // An older node does not know this request.
        .has_old_data(A, 7);
    fails_again.waits(10).at(10).time_up().sends(A, 1010);
}

#[test]
fn an_answer_that_every_replica_would_give_is_final() {
    for reason in [Reason::InvalidRequest, Reason::ConditionFailed] {
        begin(Write).says(A, reason).fails(reason);
    }
}

#[test]
fn what_the_shard_remembers_of_a_write_is_certain_even_after_a_lost_attempt() {
    begin(Write)
        .lost(A)
        .refuses(B, Refusal::ConditionFailed(None))
        .fails(Reason::ConditionFailed);
    // The same while another attempt is still running.
    begin(Write)
        .at(1000)
        .time_up()
        .refuses(B, Refusal::ConditionFailed(None))
        .fails(Reason::ConditionFailed);
    let rejected = Response::Rejected(vec![Some(CancellationReason::TransactionConflict)].into());
    let script = begin(Write).lost(A).ended(B, answer(rejected.clone()));
    assert_eq!(script.step, Step::Finish(Ok(rejected)));
}

#[test]
fn a_conflict_is_tried_again_at_the_same_replica_until_the_deadline() {
    begin(Write)
        .says(A, Reason::NoLeader)
        .sends(B, 1000)
        .refuses(B, CONFLICT)
        .waits(10)
        .at(10)
        .time_up()
        .sends(B, 1010)
        .at(20)
        .refuses(B, CONFLICT)
        .waits(40)
        .at(40)
        .time_up()
        .sends(B, 1040)
        .succeeds(B)
        .done();
    begin(Write)
        .refuses(A, CONFLICT)
        .waits(10)
        .at(5000)
        .time_up()
        .fails(Reason::TransactionConflict);
}

#[test]
fn a_conflict_says_nothing_about_an_attempt_that_was_lost() {
    begin(Write)
        .lost(A)
        .refuses(B, CONFLICT)
        .waits(10)
        .at(5000)
        .time_up()
        .fails(Reason::OutcomeUnknown);
}

/// For any events in any order: the policy ends by its deadline, and reports "certainly not
/// applied" only if every attempt on a write ended that way.
mod properties {
    use super::*;
    use proptest::prelude::*;

    #[derive(Debug, Clone, Copy)]
    enum Fate {
        Says(Reason),
        NotSent,
        Lost,
        Silent,
    }

    fn fate() -> impl Strategy<Value = Fate> {
        prop_oneof![
            prop::sample::select(vec![
                Reason::NoLeader,
                Reason::NoQuorum,
                Reason::ShardNotHosted,
                Reason::OutcomeUnknown,
                Reason::Overloaded,
                Reason::StorageFull,
                Reason::Corruption,
                Reason::InvalidRequest,
                Reason::TransactionConflict,
            ])
            .prop_map(Fate::Says),
            Just(Fate::NotSent),
            Just(Fate::Lost),
            Just(Fate::Silent),
        ]
    }

    proptest! {
        #[test]
        fn certainty_is_never_claimed_for_a_write_that_may_have_been_applied(
            fates in prop::collection::vec(fate(), 1..40),
        ) {
            let mut script = begin(Write);
            let mut doubtful = false;
            let mut fates = fates.into_iter().chain(std::iter::repeat(Fate::Silent));
            for _ in 0..2000 {
                script = match script.step {
                    Step::Send(node, until) => match fates.next() {
                        Some(Fate::Says(reason)) => {
                            doubtful |= reason == Reason::OutcomeUnknown;
                            script.says(node, reason)
                        }
                        Some(Fate::NotSent) => script.unreachable(node),
                        Some(Fate::Lost) => {
                            doubtful = true;
                            script.lost(node)
                        }
                        Some(Fate::Silent) | None => {
                            doubtful = true;
                            script.at(until.as_millis() as u64).time_up()
                        }
                    },
                    Step::Wait(until) => {
                        prop_assert!(until <= millis(5000));
                        script.at(until.as_millis() as u64).time_up()
                    }
                    Step::SendEvenIfBehind(..) => panic!("for a write"),
                    Step::TakeToken => panic!("no replica is known to work"),
                    Step::ReadTable => script.event(Event::SameTable),
                    Step::Restart => panic!("nobody has replaced the table"),
                    Step::Finish(answer) => {
                        let error = answer.unwrap_err();
                        prop_assert_eq!(error.reason == Reason::OutcomeUnknown, doubtful);
                        return Ok(());
                    }
                };
            }
            prop_assert!(false, "no end");
        }
    }
}

#[cfg(feature = "mutants")]
#[test]
fn the_mutants_are_noticed() {
    use mutants::{Mutant, is_noticed};
    let test = a_consistent_read_outlasts_a_leader_that_hangs;
    assert!(is_noticed(Mutant("SilenceIsAbsence"), test));
    let test = a_write_that_still_waits_for_an_answer_is_unknown_at_the_deadline;
    assert!(is_noticed(Mutant("RouterDenies"), test));
    let test = old_data_waits_a_while_for_a_distant_or_busy_replica;
    assert!(is_noticed(Mutant("OldDataTakenEarly"), test));
    let test = a_child_does_not_deny_what_its_parent_may_have_applied;
    assert!(is_noticed(Mutant("MovedForgetsAttempt"), test));
}

fn moved() -> Outcome {
    let (leader, result) = (None, Err(Error::moved(100)));
    Outcome::Answer(Answer {
        demand: environment::Demand::default(),
        index: 0,
        leader,
        result,
    })
}

/// A write that is sent to `A`, for a child that is not listed.
fn begin_at_child(is_in_doubt: bool) -> Script {
    let mut policy = Policy::new(Write, limits(), [(A, false), (B, false), (C, false)]);
    policy.continue_after(AfterSplit {
        is_unlisted: true,
        is_in_doubt,
    });
    let step = policy.step(Duration::ZERO, Event::Begin);
    Script {
        policy,
        now: 0,
        step,
    }
}

#[test]
fn moved_ends_a_request_and_tells_whether_it_may_be_applied() {
    let reread = |at| {
        begin(Write)
            .lost(A)
            .event(Event::TableGone(Error::moved(at)))
    };
    for (script, expected) in [
        (begin(Write).ended(A, moved()), false),
        (begin(EventualRead).lost(A).ended(B, moved()), false),
        (begin(Write).lost(A).ended(B, moved()), true),
        (begin(Write).at(1000).time_up().ended(B, moved()), true),
        (begin_at_child(true).ended(A, moved()), true),
        (reread(100), true),
    ] {
        let Step::Finish(Err(error)) = script.step else {
            panic!("{:?}", script.step);
        };
        assert_eq!(
            (error.moved_at(), is_in_doubt(&error)),
            (Some(100), expected)
        );
    }
    reread(0).fails(Reason::OutcomeUnknown);
}

#[test]
fn a_child_does_not_deny_what_its_parent_may_have_applied() {
    let refused = |is_in_doubt| {
        begin_at_child(is_in_doubt)
            .at(5000)
            .says(A, Reason::NoLeader)
    };
    refused(false).fails(Reason::NoLeader);
    refused(true).fails(Reason::OutcomeUnknown);
}

#[test]
fn a_child_gets_time_to_start_before_zookeeper_is_asked() {
    let round = |script: Script| {
        script
            .says(A, Reason::ShardNotHosted)
            .says(B, Reason::NoQuorum)
            .says(C, Reason::ShardNotHosted)
    };
    let script = round(begin_at_child(false)).waits(10);
    round(script.at(1000).time_up()).reads_table();
}

#[test]
fn a_slow_search_is_awaited_and_only_repeated_where_it_was_lost() {
    for kind in [EventualRead, ConsistentRead] {
        let mut script = begin(kind).sends(A, 1000);
        script.policy.limits.may_take_long = true;
        let script = script.at(1000).time_up().sends(B, 2000);
        let script = script.at(2000).time_up().sends(C, 3000);
        let script = script.at(3000).time_up().waits(3010);
        let script = script.at(4500).time_up().waits(4520);
        let script = script.lost(B).at(4520).time_up().waits(4560);
        script.at(4560).time_up().sends(B, 5000).succeeds(A).done();
    }
}

#[test]
fn a_slow_write_gets_up_to_half_of_the_time_left_unless_its_connection_breaks() {
    let begin = || {
        let limits = Limits {
            write_wait: millis(2200),
            ..limits()
        };
        let mut policy = Policy::new(Write, limits, [(A, false), (B, false), (C, false)]);
        let step = policy.step(Duration::ZERO, Event::Begin);
        Script {
            policy,
            now: 0,
            step,
        }
        .sends(A, 2200)
    };
    let second = begin().at(2200).time_up().sends(B, 3600);
    second.at(3600).time_up().sends(C, 4600);
    begin().at(100).lost(A).sends(B, 2300);
}

#[test]
fn an_overloaded_follower_that_was_only_near_does_not_end_a_read() {
    let mut script = begin(ConsistentRead);
    script.policy.set_detour(Some(A));
    let at_leader = script.says(A, Reason::Overloaded).sends(B, 1000);
    at_leader
        .says(B, Reason::Overloaded)
        .fails(Reason::Overloaded);
}

#[test]
fn beside_a_working_replica_a_repeat_needs_a_token_until_that_fails_or_falls_silent() {
    for (kind, at_deadline) in [
        (EventualRead, Reason::Overloaded),
        (ConsistentRead, Reason::Overloaded),
        (Write, Reason::OutcomeUnknown),
    ] {
        let denied = || begin(kind).at(1000).busy(&[A]).token(false).waits(1500);
        denied().at(1100).lost(A).sends(B, 2100);
        denied().at(1500).busy(&[]).sends(B, 2500);
        denied().at(5000).busy(&[A]).fails(at_deadline);
        let paid = denied().at(1500).busy(&[A]).token(true).sends(B, 2500);
        let paid = paid.unreachable(B).sends(C, 2500);
        assert!(paid.policy.has_paid_for(C) && !paid.policy.has_paid_for(A));
        let late = paid.at(2500).busy(&[A]).waits(2510);
        assert!(!late.policy.has_paid_for(C));
        late.at(2510).busy(&[A]).token(true).sends(B, 3510);
    }
}

#[test]
fn an_eventual_read_is_not_sent_to_a_replica_that_owes_its_answer() {
    let script = begin(EventualRead).at(1000).time_up().lost(B).lost(C);
    script.waits(1010).at(1010).time_up().sends(B, 2010);
}

#[test]
fn old_data_waits_a_while_for_a_distant_or_busy_replica() {
    for (distance, busy) in [(150, &[][..]), (0, &[C][..])] {
        let mut script = begin(EventualRead);
        script.policy.limits.attempt_timeout = millis(100);
        script.policy.set_distances([0, 0, distance].map(millis));
        let timeout = 100 + distance;
        let script = script.has_old_data(A, 7).unreachable(B).sends(C, timeout);
        let script = script.at(timeout).busy(busy).waits(timeout + 25);
        script.at(1000).busy(busy).takes_old_data_of(A, 1100);
    }
}

#[test]
fn bulk_work_doubles_each_timeout_and_lasts_only_while_an_attempt_is_open() {
    let repeated = || {
        let mut script = begin(Write);
        script.policy.limits.is_bulk = true;
        let script = script.at(1000).time_up().sends(B, 3000);
        script.says(B, Reason::NoLeader)
    };
    repeated().unreachable(C).waits(1010).succeeds(A).done();
    let refused = repeated().says(A, Reason::NoLeader);
    refused.unreachable(C).fails(Reason::NoLeader);
}
