//! Dates that have one meaning, as common programs print them.

use chrono::DateTime;

/// The forms after [`with_offset`]. `%#z` is an offset like `+02`, `+0200`, `+02:00` or `Z`.
const FORMATS: [&str; 16] = [
    // ISO 8601 and its relatives.
    "%Y-%m-%d %H:%M:%S%.f %#z",
    "%Y-%m-%d %H:%M %#z",
    "%Y-%m-%dT%H:%M:%S%.f %#z",
    "%Y-%m-%dT%H:%M %#z",
    "%Y%m%dT%H%M%S%.f %#z",
    // Mail and HTTP.
    "%a, %d %b %Y %H:%M:%S %#z",
    "%a, %d %b %Y %H:%M %#z",
    "%d %b %Y %H:%M:%S %#z",
    // `date`, in English locales.
    "%a %b %e %H:%M:%S %#z %Y",
    "%a %b %e %I:%M:%S %p %#z %Y",
    "%a %e %b %H:%M:%S %#z %Y",
    "%a %d %b %Y %H:%M:%S %#z",
    "%a %d %b %Y %I:%M:%S %p %#z",
    // git, JavaScript, and the logs of web servers.
    "%a %b %e %H:%M:%S %Y %#z",
    "%a %b %d %Y %H:%M:%S %#z",
    "%d/%b/%Y:%H:%M:%S %#z",
];

/// The milliseconds since 1970 of a text in upper case.
pub(super) fn date(text: &str) -> Option<u64> {
    if let Some(millis) = since_1970(text) {
        return Some(millis);
    }
    let text = with_offset(text)?;
    let mut parsed = FORMATS.iter().map(|it| DateTime::parse_from_str(&text, it));
    parsed
        .find_map(Result::ok)?
        .timestamp_millis()
        .try_into()
        .ok()
}

/// Seconds after `@`, or a number whose length says its unit, as it does from 2001 until 2286.
fn since_1970(text: &str) -> Option<u64> {
    let number = text.strip_prefix('@');
    let (whole, fraction) = number
        .unwrap_or(text)
        .split_once('.')
        .unwrap_or((number.unwrap_or(text), ""));
    if whole.is_empty()
        || !whole
            .bytes()
            .chain(fraction.bytes())
            .all(|it| it.is_ascii_digit())
    {
        return None;
    }
    let digits_of_millis = match whole.len() {
        length if number.is_some() => length + 3,
        10 | 13 | 16 | 19 => 13,
        _ => return None,
    };
    format!("{whole}{fraction}000")[..digits_of_millis]
        .parse()
        .ok()
}

/// The text with an offset as its only zone. Names such as CST stand for several zones, so they
/// count only as a comment on an offset.
fn with_offset(text: &str) -> Option<String> {
    // JavaScript: `GMT+0100 (Central European Standard Time)`. In `GMT+1`, POSIX inverts the sign.
    let text = text
        .split_once(" (")
        .filter(|_| text.ends_with(')'))
        .map_or(text, |(date, _)| date);
    let is_offset = |word: &str| word.len() == 5 && word.starts_with(['+', '-']);
    let mut words: Vec<_> = text
        .split_whitespace()
        .map(|word| {
            word.strip_prefix("GMT")
                .filter(|it| is_offset(it))
                .unwrap_or(word)
        })
        .collect();
    // Go: `+0100 CET`.
    if let [.., offset, name] = words[..]
        && is_offset(offset)
        && name.bytes().all(|it| it.is_ascii_alphabetic())
    {
        if matches!(name, "UTC" | "GMT" | "Z") && offset != "+0000" {
            return None;
        }
        words.pop();
    }
    let mut text = words
        .join(" ")
        .replace("UTC", "+0000")
        .replace("GMT", "+0000");
    // ISO 8601 allows a comma before the fraction of a second.
    if text.starts_with(|it: char| it.is_ascii_digit()) {
        text = text.replace(',', ".");
    }
    Some(text)
}
