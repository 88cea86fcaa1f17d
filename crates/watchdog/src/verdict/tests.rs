use super::*;

const LONG: u32 = 1000;

/// A process in a sound cluster, whose parts have stood still for these rounds.
fn facts(parts: &[(Work, u32)]) -> Facts {
    let part = |&(work, rounds)| Part {
        work,
        thread: String::new(),
        rounds,
    };
    Facts {
        limit: Some(Limit {
            rounds: 30,
            jitter: 7,
        }),
        parts: parts.iter().map(part).collect(),
        runtime_threads: 2,
        peers: Some(Peers::Sound),
        restart: Some(Restart::Possible),
    }
}

#[track_caller]
fn assert_stays(facts: &Facts, words: &str) {
    match facts.verdict() {
        Verdict::StayForPeers(why) | Verdict::StayForRestart(why) => {
            assert!(why.contains(words), "{why}");
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_process_exits_at_its_limit_but_not_before_peers_could_hear_of_it() {
    for (setting, work, exits_at) in [
        (30, Work::Read, 37),
        (10, Work::Read, 17),
        (10, Work::Files, 32),
        (90, Work::HungDisk, 60),
    ] {
        let mut facts = facts(&[(work, exits_at - 1)]);
        facts.limit.as_mut().unwrap().rounds = setting;
        assert_eq!(facts.verdict(), Verdict::Run);
        facts.parts[0].rounds += 1;
        assert_eq!(facts.verdict(), Verdict::Exit);
    }
}

#[test]
fn never_means_never() {
    let mut facts = facts(&[(Work::Worker, LONG), (Work::HungDisk, LONG)]);
    facts.limit = None;
    assert_eq!(facts.verdict(), Verdict::Run);
}

#[test]
fn hung_surroundings_cause_no_exit_and_prevent_one() {
    for work in [Work::KeyFiles, Work::AuditLog, Work::NameLookUp] {
        assert_eq!(facts(&[(work, LONG)]).verdict(), Verdict::Run);
        assert_stays(&facts(&[(work, 3), (Work::Read, LONG)]), "hangs");
    }
}

#[test]
fn a_voter_stays_unless_its_peers_are_known_to_be_sound() {
    for (peers, words) in [
        (None, "does not know"),
        (Some(Peers::Missing), "lose its majority"),
        (Some(Peers::Stuck), "stuck too"),
    ] {
        let mut facts = facts(&[(Work::Read, LONG), (Work::Runtime, LONG), (Work::Worker, 6)]);
        facts.peers = peers;
        assert_stays(&facts, words);
    }
}

#[test]
fn a_voter_stays_unless_it_is_known_to_start_again() {
    for work in [Work::Read, Work::HungDisk, Work::Worker] {
        let mut facts = facts(&[(work, LONG), (Work::Worker, 0)]);
        facts.restart = None;
        assert_stays(&facts, "does not know");
        facts.restart = Some(Restart::Blocked("no ZooKeeper".to_owned()));
        assert_stays(&facts, "no ZooKeeper");
    }
}

#[test]
fn a_node_that_cannot_write_stays_only_if_its_peers_share_the_fault() {
    let mut facts = facts(&[(Work::HungDisk, 0)]);
    facts.peers = Some(Peers::Missing);
    assert_eq!(facts.verdict(), Verdict::Exit);
    facts.peers = Some(Peers::Stuck);
    assert_stays(&facts, "stuck too");
}

#[test]
fn a_process_that_cannot_vote_needs_no_answers() {
    for work in [Work::Worker, Work::Runtime] {
        let mut facts = facts(&[(work, LONG), (work, LONG)]);
        facts.peers = None;
        facts.restart = None;
        assert_eq!(facts.verdict(), Verdict::Exit);
    }
    let mut facts = facts(&[(Work::Worker, LONG), (Work::Worker, 0)]);
    facts.peers = None;
    assert_eq!(facts.verdict(), Verdict::Exit);
}

#[cfg(feature = "mutants")]
#[test]
fn the_mutants_are_noticed() {
    use mutants::{Mutant, is_noticed};
    assert!(is_noticed(
        Mutant("ExitWithoutMajority"),
        a_voter_stays_unless_its_peers_are_known_to_be_sound
    ));
    assert!(is_noticed(
        Mutant("ExitWithoutRestart"),
        a_voter_stays_unless_it_is_known_to_start_again
    ));
}
