//! Parses and formats moments: `2026-03-01 14:30 +0200`, `10m ago`. A moment is in milliseconds
//! since the Unix epoch.

mod age;
mod date;

use std::time::SystemTime;

use self::age::millis_of;
use self::date::date;

const EXAMPLE: &str = "like '2026-03-01 14:30:00 UTC', '2026-03-01 16:30 +0200' or '10m ago'";

/// The present moment by this machine's clock.
pub(crate) fn now() -> u64 {
    let since = SystemTime::UNIX_EPOCH.elapsed();
    since.unwrap_or_default().as_millis() as u64
}

/// Whether the text names the present.
pub(crate) fn is_now(text: &str) -> bool {
    text.trim().eq_ignore_ascii_case("now")
}

/// Parses a date with its zone, a duration before `now`, or `now`. The zone is never guessed, because
/// a restore that is off by hours would look like a success.
pub(crate) fn parse(text: &str, now: u64) -> Result<u64, String> {
    if is_now(text) {
        return Ok(now);
    }
    let text = text.trim().to_ascii_uppercase();
    let millis = match text.strip_suffix("AGO") {
        Some(age) => millis_of(age).and_then(|age| now.checked_sub(age)),
        None => date(&text),
    };
    millis.ok_or_else(|| {
        let lacks_zone = |text: &str| date(&format!("{text} UTC")).is_some();
        if lacks_zone(&text) {
            format!("the time needs a zone, {EXAMPLE}")
        } else if lacks_zone(text.trim_end_matches(|it: char| it.is_ascii_alphabetic())) {
            format!("expected UTC or an offset as the zone, {EXAMPLE}")
        } else {
            format!("expected a time {EXAMPLE}")
        }
    })
}

/// Parses a date with its zone, for a setting that must mean the same after each restart.
pub(crate) fn parse_fixed(text: &str) -> Result<u64, &'static str> {
    date(&text.trim().to_ascii_uppercase())
        .ok_or("expected a time with its zone, like '2027-03-01 14:30 UTC'")
}

/// Parses a date with its zone, or a duration after `now`. The moment must lie in the future.
pub(crate) fn parse_future(text: &str, now: u64) -> Result<u64, &'static str> {
    let text = text.trim().to_ascii_uppercase();
    match date(&text).or_else(|| now.checked_add(millis_of(&text)?)) {
        Some(millis) if millis > now => Ok(millis),
        Some(_) => Err("this time has passed"),
        None => Err(
            "expected a time with its zone, like '2027-06-30 00:00 UTC', or a duration like 30d",
        ),
    }
}

/// A moment to the millisecond, as [`parse`] reads it.
pub(crate) fn format(millis: u64) -> String {
    let time = crate::output::units::time(millis);
    time.replace(" UTC", &format!(".{:03} UTC", millis % 1000))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-03-01 00:00:00 UTC.
    const MARCH: u64 = 1_772_323_200_000;

    #[test]
    fn a_time_is_a_date_with_its_zone_or_an_age() {
        for (text, millis) in [
            ("2026-03-01T00:00:00Z", MARCH),
            ("2026-03-01t00:00:01.25z", MARCH + 1250),
            ("2026-03-01T02:00:00+02:00", MARCH),
            ("2026-03-01 02:00 +0200", MARCH),
            ("2026-02-28 19:00-05", MARCH),
            ("2026-03-01 00:01 UTC", MARCH + 60_000),
            (&format(MARCH + 7), MARCH + 7),
            ("10m ago", MARCH - 600_000),
            ("500ms ago", MARCH - 500),
            ("1.5d ago", MARCH - 36 * 3_600_000),
            ("1h 30m ago", MARCH - 5_400_000),
            ("1h30m ago", MARCH - 5_400_000),
            (
                "1 week, 2 days and 1 min ago",
                MARCH - 9 * 86_400_000 - 60_000,
            ),
            ("10 seconds ago", MARCH - 10_000),
            (" Now", MARCH),
            ("1772323200", MARCH),
            ("1772323200.007", MARCH + 7),
            ("1772323200007", MARCH + 7),
            ("1772323200007999", MARCH + 7),
            ("1772323200007999999", MARCH + 7),
            ("@5.5", 5500),
            ("Sun Mar  1 00:00:00 UTC 2026", MARCH),
            ("Sun Mar  1 12:00:00 AM UTC 2026", MARCH),
            ("Sun  1 Mar 00:00:00 GMT 2026", MARCH),
            ("Sun 01 Mar 2026 01:00:00 PM UTC", MARCH + 13 * 3_600_000),
            ("Sun, 01 Mar 2026 02:00:00 +0200", MARCH),
            ("Sun, 01 Mar 2026 00:00:00 GMT", MARCH),
            ("Sun Mar 1 01:00:00 2026 +0100", MARCH),
            (
                "Sun Mar 01 2026 01:00:00 GMT+0100 (Central European Standard Time)",
                MARCH,
            ),
            ("01/Mar/2026:00:00:00 +0000", MARCH),
            ("2026-03-01T00:00:00,007000000+00:00", MARCH + 7),
            ("20260301T000000Z", MARCH),
            ("2026-03-01 00:00:00 +0000 UTC", MARCH),
            ("2026-03-01 01:00:00.007 +0100 CET", MARCH + 7),
        ] {
            assert_eq!(parse(text, MARCH), Ok(millis), "{text}");
        }
    }

    #[test]
    fn a_future_time_is_a_date_or_a_duration() {
        assert_eq!(parse_future("2d", MARCH), Ok(MARCH + 48 * 3_600_000));
        assert_eq!(parse_future("2026-03-01T00:01Z", MARCH), Ok(MARCH + 60_000));
        for text in ["2026-03-01T00:00Z", "2027-03-01 00:00", "10m ago", "30"] {
            assert!(parse_future(text, MARCH).is_err(), "{text}");
        }
    }

    #[test]
    fn other_times_are_refused_with_an_example() {
        for (text, said) in [
            ("2026-03-01 14:30", "needs a zone"),
            ("2026-03-01T14:30:00.5", "needs a zone"),
            ("2026-03-01", "expected"),
            ("2026-03-01 14:30 CET", "expected UTC or an offset"),
            ("2026-03-01 14:30 +0200 UTC", "expected"),
            ("2026-02-30 14:30 UTC", "expected"),
            ("1969-12-31 00:00 UTC", "expected"),
            ("Mon Mar  1 00:00:00 UTC 2026", "expected"),
            ("Sun, 01 Mar 2026 00:00:00 CST", "expected"),
            ("2026-03-01 14:30 UTC+2", "expected"),
            ("20260301", "expected"),
            ("202603011430", "expected"),
            ("10", "expected"),
            ("1 month ago", "expected"),
            ("1h 30 ago", "expected"),
            ("ago", "expected"),
            ("10 ago", "expected"),
            ("10m", "expected"),
            ("-1s ago", "expected"),
            ("99999d ago", "expected"),
            ("", "expected"),
        ] {
            let error = parse(text, MARCH).unwrap_err();
            assert!(error.contains(said), "{text}: {error}");
            assert!(error.contains("'10m ago'"), "{error}");
        }
    }
}
