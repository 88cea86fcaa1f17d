//! Times as text, in UTC.

use chrono::{DateTime, Datelike, NaiveDateTime, Timelike, Utc};

/// Milliseconds since the Unix epoch like `2015-08-30T12:36:00.123Z`.
pub fn utc(millis: u64) -> String {
    format(
        millis / 1000,
        ["-", ":"],
        &format!(".{:03}Z", millis % 1000),
    )
}

/// Seconds since the Unix epoch like `2015-08-30T12:36:00`, with these separators in place of `-`
/// and `:`, and followed by `end`. The calendar ends in the year 262142.
pub(crate) fn format(seconds: u64, [dash, colon]: [&str; 2], end: &str) -> String {
    let time = calendar(seconds);
    let year = time.year().unsigned_abs();
    // `format!` takes several times as long.
    let mut text = String::with_capacity(32);
    if year >= 10_000 {
        text.push_str(&(year / 10_000).to_string());
    }
    let parts = [
        (year / 100 % 100, ""),
        (year % 100, dash),
        (time.month(), dash),
        (time.day(), "T"),
        (time.hour(), colon),
        (time.minute(), colon),
        (time.second(), end),
    ];
    for (number, after) in parts {
        for digit in [number / 10, number % 10] {
            text.push(char::from(b'0' + digit as u8));
        }
        text.push_str(after);
    }
    text
}

/// Seconds since the Unix epoch as a number like `20150830123600`.
pub(crate) fn digits(seconds: u64) -> u64 {
    let time = calendar(seconds);
    let year = u64::from(time.year().unsigned_abs());
    let month = time.month();
    let day = time.day();
    let parts = [month, day, time.hour(), time.minute(), time.second()];
    let append = |digits, part| 100 * digits + u64::from(part);
    parts.into_iter().fold(year, append)
}

fn calendar(seconds: u64) -> NaiveDateTime {
    let time = i64::try_from(seconds)
        .ok()
        .and_then(|it| DateTime::from_timestamp(it, 0));
    time.unwrap_or(DateTime::<Utc>::MAX_UTC).naive_utc()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_year_has_all_its_digits() {
        assert_eq!(utc(0), "1970-01-01T00:00:00.000Z");
        assert_eq!(utc(253_402_300_799_999), "9999-12-31T23:59:59.999Z");
        assert_eq!(utc(253_402_300_800_000), "10000-01-01T00:00:00.000Z");
        assert_eq!(utc(u64::MAX), "262142-12-31T23:59:59.615Z");
    }
}
