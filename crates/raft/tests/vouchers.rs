//! When a follower's voucher replaces the ReadIndex round.

use raft::{Index, Learner, Member, Membership, ReadToken, Term, Voucher};

use crate::common::{Node, config, group, id, matched, message};
use crate::paper::{node, replicating};

fn vouched(node: &mut Node, replica: u64, term: u64) -> Option<Index> {
    let (replica, term) = (id(replica), Term(term));
    node.replica.vouched_index(Voucher { replica, term })
}

#[test]
fn only_a_leader_that_has_committed_in_the_vouchers_term_takes_it() {
    let mut node = node(1);
    assert_eq!(vouched(&mut node, 2, 0), None);
    node.win(&[2]);
    assert_eq!(vouched(&mut node, 2, 1), None, "too early");
    node.answer(message(2, 1, 1, matched(1)));
    let by_term = [0, 1, 2].map(|term| vouched(&mut node, 3, term));
    assert_eq!(by_term, [None, Some(Index(1)), None], "by term");
}

#[test]
fn the_two_must_be_a_quorum() {
    let member = Member { id: id(4), node: 4 };
    let learning = Membership {
        learner: Some(Learner {
            member,
            replaces: id(3),
        }),
        ..group(3)
    };
    let joint = Membership {
        outgoing: group(3).voters,
        ..Membership::new([1, 2, 4].map(id))
    };
    for (members, expected) in [(learning, &[2, 3][..]), (joint, &[2]), (group(5), &[])] {
        let mut node = Node::new(config(1, members));
        node.win(&[2, 3]);
        for from in [2, 3] {
            node.answer(message(from, 1, 1, matched(1)));
        }
        assert_eq!(node.replica.committed(), Index(1));
        let taken: Vec<_> = (1..=5)
            .filter(|&it| vouched(&mut node, it, 1).is_some())
            .collect();
        assert_eq!(taken, expected, "quorum");
    }
}

#[test]
fn a_voucher_is_no_echo() {
    let mut node = replicating();
    node.replica.read_index(ReadToken(1)).unwrap();
    node.drain();
    assert_eq!(vouched(&mut node, 2, 1), Some(Index(1)));
    assert_eq!(node.drain().reads, []);
}

#[cfg(feature = "mutants")]
#[test]
fn the_mutants_are_noticed() {
    use mutants::{Mutant, assert_noticed};
    let terms = only_a_leader_that_has_committed_in_the_vouchers_term_takes_it;
    assert_noticed(Mutant("VoucherBeforeOwnTerm"), terms, "too early");
    assert_noticed(Mutant("VoucherOfAnyTerm"), terms, "by term");
    assert_noticed(Mutant("LearnerVouches"), the_two_must_be_a_quorum, "quorum");
    assert_noticed(
        Mutant("AnyVoterVouches"),
        the_two_must_be_a_quorum,
        "quorum",
    );
}
