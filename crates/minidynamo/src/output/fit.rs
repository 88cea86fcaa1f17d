//! Fits text into the width of a terminal. Widths count columns, of which a character may take two.

use std::ops::Range;
use std::os::fd::AsFd;

use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

/// The width of the terminal, or `None` for a pipe or a file.
pub(crate) fn width_of(stream: impl AsFd) -> Option<usize> {
    match rustix::termios::tcgetwinsize(stream).ok()?.ws_col {
        // Serial lines and some containers know no size.
        0 => Some(80),
        columns => Some(columns.max(20).into()),
    }
}

pub(super) fn on_one_line(text: &str) -> String {
    text.replace('\n', r"\n")
        .replace('\r', r"\r")
        .replace('\t', r"\t")
}

/// The text without any control character.
pub(super) fn printable(text: &str) -> String {
    super::terminal::escape(on_one_line(text).as_bytes(), &[])
}

/// Printable text in at most this width. It ends with `…` if a part is missing.
pub(super) fn cut(text: &str, width: usize) -> String {
    if text.width() <= width {
        return text.to_owned();
    }
    let mut kept: String = narrower_than(width, text.chars()).collect();
    // Some emoji are wider than the sum of their characters.
    while kept.width() >= width && kept.pop().is_some() {}
    kept + "…"
}

fn narrower_than(width: usize, text: impl Iterator<Item = char>) -> impl Iterator<Item = char> {
    let mut used = 0;
    text.take_while(move |character| {
        used += character.width().unwrap_or(0).max(1);
        used < width
    })
}

/// Two lines: the text around these characters, and a mark below them.
pub(crate) fn marked(text: &str, place: &Range<usize>, width: usize) -> String {
    let part = |skipped, length| {
        let characters = text.chars().skip(skipped).take(length);
        let blanked = characters.map(|it| if it.is_whitespace() { ' ' } else { it });
        printable(&blanked.collect::<String>())
    };
    let (mut before, rest) = (part(0, place.start), part(place.start, usize::MAX));
    let room = width.saturating_sub(2);
    let room_before = room.saturating_sub(rest.width().min(room / 3).max(1));
    if before.width() > room_before {
        let kept: String = narrower_than(room_before, before.chars().rev()).collect();
        before = std::iter::once('…').chain(kept.chars().rev()).collect();
    }
    let rest = cut(&rest, room.saturating_sub(before.width()));
    let marks = part(place.start, place.len())
        .width()
        .min(rest.width())
        .max(1);
    format!(
        "  {before}{rest}\n  {}{}",
        " ".repeat(before.width()),
        "^".repeat(marks)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_cut_by_its_columns() {
        for (text, shown) in [("abcd", "abcd"), ("abcde", "abc…"), ("日本語", "日…")] {
            assert_eq!(cut(text, 4), shown);
        }
    }

    #[test]
    fn the_mark_stands_below_its_place() {
        for (text, place, shown) in [
            ("a\nbc d", 2..4, "  a bc d\n    ^^"),
            ("日\x1b b", 3..4, "  日\\u001b b\n           ^"),
            ("ab", 2..2, "  ab\n    ^"),
            ("ab", 7..9, "  ab\n    ^"),
            (
                "0123456789abcdefghij",
                10..20,
                "  …3456789abc…\n          ^^^^",
            ),
        ] {
            assert_eq!(marked(text, &place, 14), shown);
        }
    }
}
