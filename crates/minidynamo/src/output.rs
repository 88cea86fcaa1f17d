//! The commands' output.
//!
//! Text is for people and may change. JSON is for scripts: neither its keys nor their order change.
//! Each function here returns the complete text, so that it can be tested and written at once.

pub(crate) mod backup_keys;
pub(crate) mod backups;
pub(crate) mod definition;
pub mod describe;
pub(crate) mod diagnosis;
pub(crate) mod erasure;
pub(crate) mod fit;
pub(crate) mod items;
pub mod json;
pub mod line;
pub mod list;
pub mod nodes;
pub mod status;
mod table;
pub(crate) mod terminal;
pub mod top;
pub(crate) mod triggers;
pub(crate) mod units;

use std::collections::BTreeMap;
use std::io::{self, Write};

use crate::client_args::OutputFormat;
use crate::failure::Failure;

/// A line that warns about stale data. Empty if the data is current.
fn outdated(reason: &str) -> String {
    if reason.is_empty() {
        return String::new();
    }
    format!("OUTDATED, this is what the router remembers: {reason}\n\n")
}

/// Prints a text, with a newline at its end. Prints nothing if the text is empty. The styles of
/// tables are the only escape codes that reach a terminal.
pub fn print(text: &str) -> Result<(), Failure> {
    print_with(lines(text).as_bytes(), terminal::STYLES)
}

/// Like [`print()`], in place of what the terminal shows.
pub(crate) fn replace_screen(text: &str) -> Result<(), Failure> {
    const HOME_AND_CLEAR: [&str; 2] = ["\x1b[H", "\x1b[J"];
    print_with(HOME_AND_CLEAR.concat().as_bytes(), &HOME_AND_CLEAR)?;
    print(text)
}

fn lines(text: &str) -> String {
    let is_complete = text.is_empty() || text.ends_with('\n');
    let newline = if is_complete { "" } else { "\n" };
    format!("{text}{newline}")
}

/// Prints a remark and a newline on standard error.
pub fn remark(text: &str) {
    print_to_stderr(&format!("{text}\n"));
}

/// Like [`remark`], but as a line of JSON if that is the format.
pub(crate) fn remark_in(format: OutputFormat, text: &str) {
    match format {
        OutputFormat::Text => remark(text),
        OutputFormat::Json => remark(&serde_json::json!({ "remark": text }).to_string()),
    }
}

/// Escapes control characters on a terminal. Ignores errors, because standard error may be closed.
pub(crate) fn print_to_stderr(text: &str) {
    let shown = terminal::safe_for(&io::stderr(), text.as_bytes(), &[]);
    let _ = io::stderr().write_all(&shown);
}

/// Prints stored bytes: unchanged, but with control characters escaped on a terminal.
pub fn print_bytes(bytes: &[u8]) -> Result<(), Failure> {
    print_with(bytes, &[])
}

/// A pipe that was closed by its reader (`| head`) is no error.
fn print_with(bytes: &[u8], styles: &[&str]) -> Result<(), Failure> {
    let shown = terminal::safe_for(&io::stdout(), bytes, styles);
    let mut out = io::stdout().lock();
    match out.write_all(&shown).and_then(|()| out.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(Failure::new(format!(
            "can't write to standard output: {error}"
        ))),
        _ => Ok(()),
    }
}

/// One line for each text whose count is above 0.
fn lines_above_0(counts: impl IntoIterator<Item = (u32, String)>) -> String {
    let lines = counts.into_iter().filter(|(count, _)| *count > 0);
    lines.map(|(_, text)| text + "\n").collect()
}

/// One line for each reason, however many shards it concerns.
fn by_reason<R: Ord>(
    shards: impl Iterator<Item = (R, u32)>,
    line: impl Fn(&R, String) -> String,
) -> String {
    let mut grouped = BTreeMap::<R, Vec<u32>>::new();
    for (reason, shard) in shards {
        grouped.entry(reason).or_default().push(shard);
    }
    let lines = grouped.iter();
    lines
        .map(|(reason, shards)| line(reason, units::shards(shards)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_consists_of_whole_lines() {
        for (text, printed) in [("", ""), ("a", "a\n"), ("a\nb\n", "a\nb\n")] {
            assert_eq!(lines(text), printed);
        }
    }
}
