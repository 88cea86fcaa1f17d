//! Client tokens.

use model::{Token, TokenUse, limits};

use super::*;

pub(super) const TOKEN: Token = Token {
    hash: 1 << 100,
    contents: 7,
};
const TS: Timestamp = Timestamp((NOW + 1) << 16);

pub(super) fn with(token: Token, command: Command) -> Command {
    let given = Some(token);
    match command {
        Command::TransactWrite {
            transaction,
            issued_millis,
            writes,
            ..
        } => Command::TransactWrite {
            transaction,
            issued_millis,
            writes,
            token: given,
        },
        Command::Prepare {
            transaction,
            timestamp,
            writes,
            participants,
            ..
        } => Command::Prepare {
            transaction,
            timestamp,
            writes,
            participants,
            token: given,
        },
        other => other,
    }
}

fn transact(id: u128, millis: u64, token: Token) -> Command {
    with(token, transact_write(id, millis, puts(&[("a", "v")])))
}

fn used(used: TokenUse) -> Response {
    Response::TokenUsed(used)
}

#[test]
pub(super) fn a_transaction_with_a_used_token_has_no_effect() {
    let mut replica = Replica::new();
    assert_eq!(replica.one(transact(1, NOW, TOKEN)), written(1));
    assert_eq!(
        replica.one(transact(2, NOW, TOKEN)),
        used(TokenUse::Committed(TransactionId(1)))
    );
    let other = Token {
        contents: 8,
        ..TOKEN
    };
    assert_eq!(
        replica.one(transact(3, NOW, other)),
        used(TokenUse::Mismatch)
    );
    replica.restart();
    assert_eq!(
        replica.one(transact(4, NOW, TOKEN)),
        used(TokenUse::Committed(TransactionId(1)))
    );
    assert_eq!(replica.get("a"), Some(("v".into(), 1)));
}

#[test]
pub(super) fn a_token_shows_the_outcome_of_a_repeat_that_is_older_than_the_window() {
    let mut replica = Replica::new();
    replica.one(transact(1, NOW, TOKEN));
    replica.now_millis = NOW + 2 * limits::REQUEST_WINDOW_MILLIS;
    // A router repeats with the same id, a client with a new one.
    for id in [1, 2] {
        let repeat = transact(id, NOW, TOKEN);
        assert_eq!(replica.one_in_old_format(repeat.clone()), EXPIRED);
        let committed = used(TokenUse::Committed(TransactionId(1)));
        assert_eq!(replica.one(repeat), committed);
    }
    let unused = Token { hash: 2, ..TOKEN };
    assert_eq!(replica.one(transact(3, NOW, unused)), EXPIRED);
    assert_eq!(replica.get("a"), Some(("v".into(), 1)));
}

#[test]
fn a_prepared_transaction_holds_its_token_until_it_is_cancelled() {
    let mut replica = Replica::new();
    let first = with(TOKEN, prepare(1, TS, puts(&[("a", "x")])));
    assert_eq!(replica.one(first), Response::Prepared);
    let pending = used(TokenUse::Pending(TransactionId(1)));
    assert_eq!(replica.one(transact(2, NOW, TOKEN)), pending);
    replica.one(decide(1, TS, false));
    assert_eq!(replica.one(transact(3, NOW, TOKEN)), written(1));

    let second = Token { hash: 2, ..TOKEN };
    replica.one(with(second, prepare(4, TS.next(), puts(&[("b", "x")]))));
    replica.one(decide(4, TS.next(), true));
    assert_eq!(
        replica.one(transact(5, NOW, second)),
        used(TokenUse::Committed(TransactionId(4)))
    );
}

#[test]
pub(super) fn a_follower_that_took_a_snapshot_knows_the_tokens() {
    let mut sender = Replica::new();
    sender.one(transact(1, NOW, TOKEN));
    let mut follower = Replica::new();
    sender.send_snapshot(&follower.store);
    follower.machine.reload().unwrap();
    assert_eq!(
        follower.one(transact(2, NOW, TOKEN)),
        used(TokenUse::Committed(TransactionId(1)))
    );
}

#[test]
fn tokens_expire_and_new_ones_remove_them_whatever_the_grouping_of_entries() {
    tokens_are_removed(Replica::one);
    tokens_are_removed(Replica::one_in_old_format);
}

/// In the new format, only the transaction 256 removes any.
fn tokens_are_removed(apply: fn(&mut Replica, Command) -> Response) {
    let mut replica = Replica::new();
    let token = |hash| Token { hash, ..TOKEN };
    for hash in 0..40 {
        replica.one(transact(hash, NOW, token(hash << 90)));
    }
    replica.now_millis = NOW + limits::TOKEN_MILLIS + 1;
    let later = replica.now_millis;
    assert_eq!(
        apply(&mut replica, transact(100, later, token(0))),
        written(41)
    );
    for number in 0..20 {
        apply(
            &mut replica,
            transact(250 + number, later, token(number + 1)),
        );
    }
    let range = keys::tokens(SHARD, replica.machine.generation());
    assert_eq!(replica.store.view().scan(&range).count(), 21);

    let mut together = Replica::new();
    together.machine.apply(&replica.log).unwrap();
    assert_eq!(dump(&together.store), dump(&replica.store));
}
