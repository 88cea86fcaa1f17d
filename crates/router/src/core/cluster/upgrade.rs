//! How far an upgrade has come, for `status`.
//!
//! | state | the processes announce |
//! |---|---|
//! | `reversible` | at most the last release's level, so each can go back to that release |
//! | `unfinished` | different levels, and some a later one |
//! | `finished` | the same later level |

use model::Level;
use model::level::{COMPATIBLE_WITH, LAST_RELEASE};

/// Returns the state and its notices. `own` is this router's level, because `processes` lacks the
/// routers while ZooKeeper is away.
pub(super) fn examine(own: Level, processes: &[(&str, Level)]) -> (&'static str, Vec<String>) {
    let newest = processes.iter().map(|it| it.1).fold(own, Level::max);
    let older = processes.iter().filter(|(_, level)| *level < newest);
    let older: Vec<_> = older.map(|(address, _)| *address).collect();
    let mut notices = Vec::new();
    if !older.is_empty() {
        let older = older.join(", ");
        notices.push(format!("These processes run an older version: {older}."));
    }
    let state = if newest <= Level::OF_LAST_RELEASE {
        notices.push(format!(
            "The cluster can go back to {LAST_RELEASE}. To finish the upgrade, run this \
             version everywhere, and restart each process without {COMPATIBLE_WITH}."
        ));
        "reversible"
    } else if own < newest || !older.is_empty() {
        notices.push(format!(
            "The upgrade is unfinished, and the cluster can't go back. A process with \
             {COMPATIBLE_WITH} counts as older: restart it without that."
        ));
        "unfinished"
    } else {
        "finished"
    };
    (state, notices)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_process_with_the_new_level_closes_the_way_back() {
        let (old, new) = (Level::OF_LAST_RELEASE, Level::CURRENT);
        for (own, [a, b], state, words) in [
            (old, [old, old], "reversible", &["can go back"][..]),
            (old, [old, Level::HOLES], "reversible", &[": b.", "can go"]),
            (old, [old, new], "unfinished", &[": a.", "can't go back"]),
            (new, [old, old], "unfinished", &[": a, b.", COMPATIBLE_WITH]),
            (old, [new, new], "unfinished", &["can't go back"]),
            (new, [new, new], "finished", &[]),
        ] {
            let (found, notices) = examine(own, &[("a", a), ("b", b)]);
            assert_eq!((found, notices.len()), (state, words.len()));
            for (notice, words) in notices.iter().zip(words) {
                assert!(notice.contains(words), "{notice}");
            }
        }
    }
}
