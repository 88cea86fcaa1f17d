//! Shows a run: one changing line on a terminal, a few lines in a pipe, or lines of JSON.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use locks::Mutex;
use serde_json::{Value, json};
use sync::{Difference, Phase, Progress, Watcher};

use crate::client_args::OutputFormat;
use crate::failure::Failure;
use crate::output::units::count;
use crate::output::{self, terminal};
use crate::roles::sync::Tables;

const DRAW_INTERVAL: Duration = Duration::from_millis(200);
const SCAN_INTERVAL: Duration = Duration::from_secs(30);
const FOLLOW_INTERVAL: Duration = Duration::from_secs(600);

pub(super) struct Report {
    is_json: bool,
    bar: ProgressBar,
    tables: Tables,
    printed: Mutex<Printed>,
}

/// The last line of each table: its phase, whether it had refused items, and its time.
#[derive(Default)]
struct Printed(BTreeMap<String, ((Phase, bool), Instant)>);

impl Printed {
    /// Whether the table gets another line.
    fn admit(&mut self, table: &str, progress: &Progress, now: Instant) -> bool {
        let state = (progress.phase, progress.refused > 0);
        let interval = match progress.phase {
            Phase::Starting => return false,
            Phase::Following | Phase::Failed => FOLLOW_INTERVAL,
            _ => SCAN_INTERVAL,
        };
        let last = self.0.get(table);
        let is_due = last.is_none_or(|&(shown, at)| shown != state || now >= at + interval);
        if is_due {
            self.0.insert(table.to_owned(), (state, now));
        }
        is_due
    }
}

impl Report {
    pub(super) fn new(format: OutputFormat) -> Self {
        let is_json = format == OutputFormat::Json;
        let bar = if is_json {
            ProgressBar::hidden()
        } else {
            ProgressBar::new_spinner()
        };
        Self {
            is_json,
            bar,
            tables: Tables::default(),
            printed: Mutex::default(),
        }
    }

    pub(super) fn tables(&self) -> Tables {
        self.tables.clone()
    }

    /// Keeps the terminal's line up to date.
    pub(super) async fn draw(&self) -> Infallible {
        while !self.bar.is_hidden() {
            tokio::time::sleep(DRAW_INTERVAL).await;
            let Some((name, sum)) = summary(&self.tables.lock()) else {
                continue;
            };
            let template = if has_estimate(&sum) {
                "{bar:20} {wide_msg}"
            } else {
                "{spinner} {wide_msg}"
            };
            if let Ok(style) = ProgressStyle::with_template(template) {
                self.bar.set_style(style);
            }
            self.bar.update(|state| {
                state.set_len(sum.expected);
                state.set_pos(sum.scanned);
            });
            self.bar.set_message(escaped(&line(&name, &sum)));
        }
        std::future::pending().await
    }

    pub(super) fn clear(&self) {
        self.bar.finish_and_clear();
    }

    /// Prints the lines or the event on standard output.
    pub(super) fn result(&self, lines: &[String], event: &Value) -> Result<(), Failure> {
        if self.is_json {
            return output::print(&event.to_string());
        }
        self.bar.suspend(|| {
            lines
                .iter()
                .try_for_each(|line| output::print(&escaped(line)))
        })
    }

    /// Prints the text on standard error, or the event.
    pub(super) fn remark(&self, text: &str, event: &Value) {
        if self.is_json {
            // A full log must not stop the copy.
            let _ = self.result(&[], event);
        } else {
            self.bar.suspend(|| output::remark(&escaped(text)));
        }
    }
}

impl Watcher for Report {
    fn say(&self, text: &str) {
        self.remark(text, &json!({"event": "note", "message": text}));
    }

    fn warn(&self, text: &str) {
        self.remark(
            &format!("warning: {text}"),
            &json!({"event": "warning", "message": text}),
        );
    }

    fn progress(&self, table: &str, progress: &Progress) {
        self.tables
            .lock()
            .insert(table.to_owned(), progress.clone());
        if self.bar.is_hidden() && self.printed.lock().admit(table, progress, Instant::now()) {
            let event = json!({
                "event": "progress",
                "table": table,
                "phase": name_of(progress.phase),
                "scanned": progress.scanned,
                "expected": progress.expected,
                "applied": progress.applied,
                "waiting_bytes": progress.waiting_bytes,
                "lag_seconds": progress.lag.map(|lag| lag.as_secs_f64()),
                "doubtful": progress.doubtful,
                "refused": progress.refused,
            });
            self.remark(&line(table, progress), &event);
        }
    }

    fn forget(&self, table: &str) {
        self.tables.lock().remove(table);
        self.printed.lock().0.remove(table);
    }

    fn differs(&self, table: &str, key: &str, difference: Difference) {
        let (name, text) = match difference {
            Difference::Missing => ("missing", "missing in the target"),
            Difference::Extra => ("extra", "only in the target"),
            Difference::Changed => ("changed", "differs"),
        };
        let parsed: Value = serde_json::from_str(key).unwrap_or_else(|_| key.into());
        let event =
            json!({"event": "difference", "table": table, "key": parsed, "difference": name});
        // The exit code reports differences even if the output fails.
        let _ = self.result(&[format!("{table} {key}: {text}")], &event);
    }

    fn lacks(&self, table: &str) {
        let event = json!({"event": "missing_table", "table": table});
        let _ = self.result(
            &[format!("{table}: the table is missing in the target")],
            &event,
        );
    }
}

/// Also for pipes, because they end in logs.
fn escaped(text: &str) -> String {
    terminal::escape(text.as_bytes(), &[]).replace('\n', "\\n")
}

fn name_of(phase: Phase) -> &'static str {
    match phase {
        Phase::Starting => "starting",
        Phase::Copying => "copying",
        Phase::Pruning => "pruning",
        Phase::Following => "following",
        Phase::Comparing => "comparing",
        Phase::Failed => "failed",
    }
}

fn has_estimate(progress: &Progress) -> bool {
    matches!(progress.phase, Phase::Copying | Phase::Comparing)
        && progress.expected >= progress.scanned.max(1)
}

fn line(name: &str, progress: &Progress) -> String {
    let mut parts = vec![name_of(progress.phase).to_owned()];
    match progress.phase {
        Phase::Starting | Phase::Failed => {}
        Phase::Following => {
            parts.push(progress.lag.map_or("lag unknown".to_owned(), |lag| {
                format!("lag {:.1}s", lag.as_secs_f64())
            }));
            parts.push(format!("{} applied", count(progress.applied, "change")));
        }
        _ if has_estimate(progress) => {
            parts.push(format!(
                "{} of about {}",
                progress.scanned,
                count(progress.expected, "item")
            ));
        }
        _ => parts.push(count(progress.scanned, "item")),
    }
    if progress.refused > 0 {
        parts.push(format!("{} refused", count(progress.refused, "item")));
    }
    if progress.doubtful > 0 {
        parts.push(format!("{} to copy again", count(progress.doubtful, "key")));
    }
    format!("{name}: {}", parts.join(", "))
}

/// All tables as one. It follows only if all do that have not failed, and has the largest lag.
fn summary(tables: &BTreeMap<String, Progress>) -> Option<(String, Progress)> {
    use Phase::{Comparing, Copying, Failed, Following, Pruning, Starting};
    let failed = tables.values().filter(|it| it.phase == Failed).count();
    let name = match tables.len() {
        0 | 1 => tables.keys().next()?.clone(),
        number if failed > 0 => format!("{number} tables ({failed} failed)"),
        number => format!("{number} tables"),
    };
    let sum = |of: fn(&Progress) -> u64| tables.values().map(of).fold(0, u64::saturating_add);
    let mut phases = [Copying, Pruning, Comparing, Starting, Following, Failed].into_iter();
    let progress = Progress {
        phase: phases.find(|phase| tables.values().any(|it| it.phase == *phase))?,
        scanned: sum(|it| it.scanned),
        expected: sum(|it| it.expected),
        applied: sum(|it| it.applied),
        waiting_bytes: sum(|it| it.waiting_bytes),
        lag: tables
            .values()
            .filter(|it| it.phase != Failed)
            .try_fold(Duration::ZERO, |most, it| Some(most.max(it.lag?))),
        doubtful: sum(|it| it.doubtful),
        refused: sum(|it| it.refused),
    };
    Some((name, progress))
}

#[cfg(test)]
mod tests {
    use super::*;
    use Phase::{Copying, Following, Starting};

    #[test]
    fn a_pipe_gets_a_line_for_each_phase_and_few_others() {
        let (mut printed, start) = (Printed::default(), Instant::now());
        for (second, phase, refused, is_printed) in [
            (0, Starting, 0, false),
            (1, Copying, 0, true),
            (30, Copying, 0, false),
            (31, Copying, 0, true),
            (32, Following, 0, true),
            (631, Following, 0, false),
            (632, Following, 0, true),
            (633, Following, 1, true),
            (634, Following, 2, false),
            (635, Following, 0, true),
        ] {
            let now = start + Duration::from_secs(second);
            let progress = Progress {
                phase,
                refused,
                ..Progress::default()
            };
            assert_eq!(printed.admit("t", &progress, now), is_printed, "{second}");
        }
    }

    #[test]
    fn the_line_shows_the_table_that_is_furthest_behind() {
        let mut tables = BTreeMap::new();
        for (table, phase, scanned, lag, expected) in [
            ("a", Copying, 2, None, "a: copying, 2 of about 5 items"),
            ("a", Copying, 6, None, "a: copying, 6 items"),
            (
                "b",
                Following,
                1,
                Some(9),
                "2 tables: copying, 7 of about 10 items",
            ),
            (
                "a",
                Following,
                6,
                None,
                "2 tables: following, lag unknown, 0 changes applied",
            ),
            (
                "a",
                Following,
                6,
                Some(1),
                "2 tables: following, lag 9.0s, 0 changes applied",
            ),
            (
                "b",
                Phase::Failed,
                1,
                None,
                "2 tables (1 failed): following, lag 1.0s, 0 changes applied",
            ),
        ] {
            let lag = lag.map(Duration::from_secs);
            tables.insert(
                table.to_owned(),
                Progress {
                    phase,
                    scanned,
                    expected: 5,
                    lag,
                    ..Progress::default()
                },
            );
            let (name, sum) = summary(&tables).unwrap();
            assert_eq!(line(&name, &sum), expected);
        }
    }

    #[test]
    fn a_text_stays_one_line_and_keeps_its_blanks() {
        assert_eq!(escaped("a  b\n\x1b[31m\u{9b}"), r"a  b\n\u001b[31m\u009b");
    }
}
