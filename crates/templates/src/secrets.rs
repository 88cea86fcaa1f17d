//! Keeps the values of `.env` files out of messages.

use std::collections::BTreeMap;
use std::fmt;

use crate::{Error, Place, quoted};

/// Begins what a message shows in place of a value.
const VARIABLE: &str = "${env:";
/// A shorter value is hidden only if it stands alone in quotes. It would match too many words.
const SHORTEST: usize = 3;
/// A message may cut a value short, so this many bytes identify it.
const START: usize = 16;

/// The ways in which a message may spell each value, with what replaces them.
#[derive(Default, Clone)]
pub struct Secrets(BTreeMap<Vec<u8>, String>);

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.values()).finish()
    }
}

impl Secrets {
    pub(crate) fn add(&mut self, name: &str, value: &str) {
        let (variable, shown) = (format!("{VARIABLE}{name}}}"), quoted(value));
        if value.len() >= SHORTEST {
            let escaped = value.escape_debug().to_string();
            let in_one_line = value.replace(char::is_control, " ");
            for spelling in [value, &shown[1..shown.len() - 1], &escaped, &in_one_line] {
                self.0.insert(spelling.into(), variable.clone());
            }
        } else if !value.is_empty() {
            self.0.insert(shown.into(), quoted(&variable));
        }
    }

    /// Adds those of further templates.
    pub fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// Replaces each value in a message by its variable. A second call changes nothing.
    pub fn hide(&self, message: &str) -> String {
        let (mut done, mut rest) = (String::new(), message);
        while let Some(first) = rest.chars().next() {
            let variable = rest.strip_prefix(VARIABLE).and_then(|it| it.find('}'));
            let (length, shown) = match (variable, self.find(rest)) {
                (Some(end), _) => (VARIABLE.len() + end, &rest[..VARIABLE.len() + end]),
                (None, Some(found)) => found,
                (None, None) => (first.len_utf8(), &rest[..first.len_utf8()]),
            };
            done.push_str(shown);
            rest = &rest[length..];
        }
        done
    }

    /// The same for an error. A value may also be in the path of its file.
    pub fn hide_in(&self, at: &Place, text: &str) -> Error {
        let file = self.hide(&at.file).into();
        Place {
            file,
            line: at.line,
        }
        .error(self.hide(text))
    }

    /// The length of the longest value with which a text begins, and what replaces it.
    fn find(&self, text: &str) -> Option<(usize, &str)> {
        let start = text.as_bytes().get(..SHORTEST)?;
        let candidates = self
            .0
            .range(start.to_vec()..)
            .take_while(|it| it.0.starts_with(start));
        let matches = candidates.filter_map(|(value, shown)| {
            let common = value
                .iter()
                .zip(text.bytes())
                .take_while(|it| *it.0 == it.1)
                .count();
            let is_match = common >= value.len().min(START);
            is_match.then(|| (text.floor_char_boundary(common), shown.as_str()))
        });
        matches.max()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_hidden_once_in_each_spelling() {
        let mut secrets = Secrets::default();
        for (name, value) in [
            ("A", "env"),
            ("B", "1"),
            ("C", "0123456789abcdeféé"),
            ("D", ""),
            ("E", "two\nlines"),
        ] {
            secrets.add(name, value);
        }
        for (message, expected) in [
            (
                "line 1: `1` in x-env, ``",
                "line 1: `${env:B}` in x-${env:A}, ``",
            ),
            ("aenvb", "a${env:A}b"),
            ("two lines, two\\nlines", "${env:E}, ${env:E}"),
            ("x0123456789abcdeféè", "x${env:C}è"),
        ] {
            assert_eq!(secrets.hide(message), expected);
            assert_eq!(secrets.hide(expected), expected);
        }
    }
}
