//! Two writers under one number: routers of one cluster, or a cluster and its copy.

use model::{RoundId, Rounds};

use super::*;

impl Archive {
    /// A file without changes, whose round is the last of these writers'.
    async fn idle_round(&self, writers: &[u32], resolved: u64) {
        let round = |&writer| RoundId { number: 1, writer };
        let mut follows = Rounds::default();
        for writer in writers {
            follows.insert(round(writer));
        }
        let header = Header {
            backup_time: None,
            table: definition(),
            before: [(0, 4)].into(),
            after: [(0, 4)].into(),
            resolved: Some(Timestamp::end_of_millis(resolved)),
            origin: writers.last().map(|it| Origin {
                round: round(it),
                follows,
                has_all_shards: true,
            }),
        };
        self.folder
            .write_changes(4, header, Vec::new())
            .await
            .unwrap();
    }
}

#[tokio::test]
async fn times_after_a_fork_are_refused() {
    for (second, is_fork) in [(&[1, 2][..], false), (&[], false), (&[2], true)] {
        let archive = Archive::counting().await;
        archive.idle_round(&[1], 55).await;
        archive.idle_round(second, 56).await;
        assert_eq!(archive.restore(45).await.unwrap(), "a=40");
        let refusal = archive.restore(50).await.err();
        assert_eq!(
            refusal
                .as_ref()
                .map(|it| it.to_string().contains("00:00:00.045")),
            is_fork.then_some(true),
            "{refusal:?}"
        );
        let verified = verify(&archive.folder, |_| {}).await.unwrap();
        assert_eq!(verified.damage, Vec::from_iter(refusal));
    }
}

#[cfg(feature = "mutants")]
#[test]
fn a_restore_across_a_fork_is_noticed() {
    assert!(mutants::is_noticed(
        mutants::Mutant("ForkRestored"),
        times_after_a_fork_are_refused
    ));
}
