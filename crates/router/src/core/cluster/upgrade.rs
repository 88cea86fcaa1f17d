//! How far an upgrade has come, for `status`.
//!
//! | state | the processes announce |
//! |---|---|
//! | `reversible` | the level of one earlier release, so each can go back to that release |
//! | `unfinished` | the levels of different releases, so the way back to the oldest is closed |
//! | `finished` | the same later level |

use model::Level;
use model::level::COMPATIBLE_WITH;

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
    let is_mixed = own < newest || !older.is_empty();
    let state = if is_mixed && newest > Level::ALWAYS_ANNOUNCED {
        notices.push(match newest.way_back() {
            Some(release) => format!(
                "The upgrade is unfinished, and the cluster can't go back further than {release}. \
                 Restart each older process with this version and {COMPATIBLE_WITH}={release}."
            ),
            None => format!(
                "The upgrade is unfinished, and the cluster can't go back. A process with \
                 {COMPATIBLE_WITH} counts as older: restart it without that."
            ),
        });
        "unfinished"
    } else if let Some(release) = newest.way_back() {
        // The Ansible collection reads the release from this notice.
        notices.push(format!(
            "The cluster can go back to {release}. To finish the upgrade, run this \
             version everywhere, and restart each process without {COMPATIBLE_WITH}."
        ));
        "reversible"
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
        let old = Level::REGIONS;
        let held = Level::FORMAT_5;
        let last = Level::FORMAT_6;
        let new = Level::CURRENT;
        for (own, [a, b], state, words) in [
            (old, [old, old], "reversible", &["can go back to 0.4.0"][..]),
            (held, [held, held], "reversible", &["can go back to 0.5.0"]),
            (last, [last, last], "reversible", &["can go back to 0.6.0"]),
            (last, [held, last], "unfinished", &[": a.", "than 0.6.0"]),
            (last, [last, new], "unfinished", &[": a.", "can't go back."]),
            (held, [old, held], "unfinished", &[": a.", "than 0.5.0"]),
            (old, [held, held], "unfinished", &["than 0.5.0"]),
            (held, [held, new], "unfinished", &[": a.", "can't go back."]),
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
