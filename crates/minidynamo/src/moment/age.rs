//! Lengths of time as people write them: `90m`, `1h 30m`, `2 days and 3 hours`.

use crate::duration;

/// The milliseconds of each unit, and its names. Months and years have no fixed length.
const UNITS: [(u32, &[&str]); 6] = [
    (1, &["MS", "MSEC", "MSECS", "MILLISECOND", "MILLISECONDS"]),
    (1000, &["S", "SEC", "SECS", "SECOND", "SECONDS"]),
    (60_000, &["M", "MIN", "MINS", "MINUTE", "MINUTES"]),
    (3_600_000, &["H", "HR", "HRS", "HOUR", "HOURS"]),
    (86_400_000, &["D", "DAY", "DAYS"]),
    (604_800_000, &["W", "WEEK", "WEEKS"]),
];

/// The sum of numbers that each have a unit. The text is in upper case.
pub(super) fn millis_of(text: &str) -> Option<u64> {
    let mut rest = text.trim();
    let mut sum = 0_u64;
    loop {
        let (number, after) = split_while(rest, |it| it.is_ascii_digit() || it == '.');
        let (unit, after) = split_while(after.trim_start(), |it| it.is_ascii_alphabetic());
        let (millis, _) = UNITS.iter().find(|(_, names)| names.contains(&unit))?;
        // As seconds, the number keeps nine decimals.
        let part = duration::parse(number)
            .ok()?
            .checked_mul(*millis)?
            .as_secs();
        sum = sum.checked_add(part)?;
        rest = after.trim_start_matches([' ', ',']);
        rest = rest.strip_prefix("AND ").unwrap_or(rest);
        if rest.is_empty() {
            return Some(sum);
        }
    }
}

fn split_while(text: &str, belongs: fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.len() - text.trim_start_matches(belongs).len())
}
