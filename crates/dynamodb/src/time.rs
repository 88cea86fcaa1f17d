//! Times as text, in UTC.

/// Milliseconds since the Unix epoch like `2015-08-30T12:36:00.123Z`.
pub fn utc(millis: u64) -> String {
    format(
        millis / 1000,
        ["-", ":"],
        &format!(".{:03}Z", millis % 1000),
    )
}

/// Seconds since the Unix epoch like `2015-08-30T12:36:00`, with these separators in place of `-`
/// and `:`, and followed by `end`.
///
/// The calendar is that of Howard Hinnant's `civil_from_days`.
pub(crate) fn format(seconds: u64, [dash, colon]: [&str; 2], end: &str) -> String {
    let days = seconds / 86_400 + 719_468;
    let (era, day) = (days / 146_097, days % 146_097);
    let year = (day - day / 1460 + day / 36_524 - day / 146_096) / 365;
    let day = day - (365 * year + year / 4 - year / 100);
    // The year begins in March, so that a leap day is its last day.
    let month = (5 * day + 2) / 153;
    let day = day - (153 * month + 2) / 5 + 1;
    let year = era * 400 + year + month / 10;
    let month = (month + 2) % 12 + 1;
    let (hour, minute, second) = (seconds / 3600 % 24, seconds / 60 % 60, seconds % 60);
    // Each signature needs two of these, and `format!` takes several times as long.
    let mut text = String::with_capacity(32);
    if year >= 10_000 {
        text.push_str(&(year / 10_000).to_string());
    }
    let parts = [
        (year / 100 % 100, ""),
        (year % 100, dash),
        (month, dash),
        (day, "T"),
        (hour, colon),
        (minute, colon),
        (second, end),
    ];
    for (number, after) in parts {
        for digit in [number / 10, number % 10] {
            text.push(char::from(b'0' + digit as u8));
        }
        text.push_str(after);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_year_has_all_its_digits() {
        assert_eq!(utc(0), "1970-01-01T00:00:00.000Z");
        assert_eq!(utc(253_402_300_799_999), "9999-12-31T23:59:59.999Z");
        assert_eq!(utc(253_402_300_800_000), "10000-01-01T00:00:00.000Z");
    }
}
