//! Text with wildcards and variables.
//!
//! The stars cut a pattern into runs. The first run must begin the text, and the last must end it.
//! Each other run takes its leftmost place, which leaves the most room for the rest. So matching
//! never goes back, and takes linear time.

use crate::context::Facts;
use crate::json::shown;
use crate::key::{Key, folded};

/// A run with `?` between two stars is tried at each position, so its length has a bound.
const MAX_SEARCHED_BYTES: usize = 256;

/// Which characters have a meaning.
#[derive(Clone, Copy)]
pub(crate) struct Syntax {
    pub(crate) wildcards: bool,
    pub(crate) variables: bool,
}

#[derive(Debug, Clone, PartialEq)]
enum Piece {
    Text(String),
    /// With its default.
    Variable(Key, Option<String>),
    AnyChar,
}

impl Piece {
    /// Nothing for `?`, and for a variable without a single value.
    fn text<'a>(&'a self, facts: Facts<'a>) -> Option<&'a str> {
        match self {
            Self::Text(text) => Some(text),
            Self::Variable(key, default) => match facts.values(key) {
                [] => default.as_deref(),
                [value] => Some(value),
                _ => None,
            },
            Self::AnyChar => None,
        }
    }

    /// Reads what stands between `${` and `}`.
    fn variable(inner: &str) -> Result<Self, String> {
        let Some((name, default)) = inner.split_once(',') else {
            return Ok(Self::Variable(Key::parse(inner.trim())?, None));
        };
        let quoted = default.trim().strip_prefix('\'');
        let default = quoted.and_then(|it| it.strip_suffix('\'')).ok_or_else(|| {
            let inner = shown(inner);
            format!("the default in `${{{inner}}}` has no quotes; write `${{KEY, 'text'}}`")
        })?;
        let key = Key::parse(name.trim())?;
        Ok(Self::Variable(key, Some(default.to_owned())))
    }
}

#[derive(Debug, Clone, Default, PartialEq)]
struct Run(Vec<Piece>);

impl Run {
    fn push(&mut self, text: &str) {
        match self.0.last_mut() {
            Some(Piece::Text(last)) => last.push_str(text),
            _ => self.0.push(Piece::Text(text.to_owned())),
        }
    }

    fn strip_start<'t>(&self, text: &'t str, facts: Facts<'_>) -> Option<&'t str> {
        self.0.iter().try_fold(text, |rest, piece| match piece {
            Piece::AnyChar => rest.strip_prefix(|_| true),
            _ => rest.strip_prefix(piece.text(facts)?),
        })
    }

    fn strip_end<'t>(&self, text: &'t str, facts: Facts<'_>) -> Option<&'t str> {
        self.0.iter().try_rfold(text, |rest, piece| match piece {
            Piece::AnyChar => rest.strip_suffix(|_| true),
            _ => rest.strip_suffix(piece.text(facts)?),
        })
    }

    /// The text after this run's leftmost place.
    fn skip<'t>(&self, text: &'t str, facts: Facts<'_>) -> Option<&'t str> {
        if self.0.contains(&Piece::AnyChar) {
            let mut starts = text.char_indices();
            return starts.find_map(|(at, _)| self.strip_start(&text[at..], facts));
        }
        let after = |wanted: &str| Some(text.split_once(wanted)?.1);
        match self.0.as_slice() {
            [piece] => after(piece.text(facts)?),
            pieces => {
                let joined: Option<String> = pieces.iter().map(|it| it.text(facts)).collect();
                after(&joined?)
            }
        }
    }

    fn is_slow_to_search(&self) -> bool {
        let bytes = |it: &Piece| it.text(Facts::NONE).map_or(1, str::len);
        self.0.contains(&Piece::AnyChar)
            && self.0.iter().map(bytes).sum::<usize>() > MAX_SEARCHED_BYTES
    }
}

/// Whether a text fits a pattern with `*` and `?`. A pattern that is slow to search fits nothing.
pub fn matches_wildcards(pattern: &str, text: &str) -> bool {
    let syntax = Syntax {
        wildcards: true,
        variables: false,
    };
    Pattern::parse(pattern, syntax).is_ok_and(|it| it.matches(text, Facts::NONE))
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Pattern {
    first: Run,
    /// Each follows a star.
    others: Vec<Run>,
}

impl Pattern {
    pub(crate) fn parse(text: &str, syntax: Syntax) -> Result<Self, String> {
        let mut first = Run::default();
        let mut others: Vec<Run> = Vec::new();
        let mut rest = text;
        while let Some(char) = rest.chars().next() {
            let follows_star = others.last().is_some_and(|it| it.0.is_empty());
            let run = others.last_mut().unwrap_or(&mut first);
            if let Some(opened) = rest.strip_prefix("${").filter(|_| syntax.variables) {
                let (inner, after) = opened.split_once('}').ok_or_else(|| {
                    format!("a variable in `{}` has no end; add `}}`", shown(text))
                })?;
                match inner {
                    "*" | "?" | "$" => run.push(inner),
                    _ => run.0.push(Piece::variable(inner)?),
                }
                rest = after;
                continue;
            }
            let (taken, after) = rest.split_at(char.len_utf8());
            match char {
                '*' if syntax.wildcards && follows_star => {}
                '*' if syntax.wildcards => others.push(Run::default()),
                '?' if syntax.wildcards => run.0.push(Piece::AnyChar),
                _ => run.push(taken),
            }
            rest = after;
        }
        if others.iter().rev().skip(1).any(Run::is_slow_to_search) {
            return Err(format!(
                "`{}` has more than {MAX_SEARCHED_BYTES} bytes with a `?` between two `*`; \
                 shorten it",
                shown(text)
            ));
        }
        Ok(Self { first, others })
    }

    fn pieces(&self) -> impl Iterator<Item = &Piece> {
        let others = self.others.iter().flat_map(|it| &it.0);
        self.first.0.iter().chain(others)
    }

    /// The keys of the variables.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &Key> {
        self.pieces().filter_map(|it| match it {
            Piece::Variable(key, _) => Some(key),
            _ => None,
        })
    }

    /// Whether each variable has a value or a default, or may get one.
    pub(crate) fn is_filled(&self, facts: Facts<'_>) -> bool {
        self.pieces().all(|piece| match piece {
            Piece::Variable(key, _) => facts.is_open(key) || piece.text(facts).is_some(),
            _ => true,
        })
    }

    pub(crate) fn is_only_wildcards(&self) -> bool {
        !self.others.is_empty() && self.pieces().all(|it| *it == Piece::AnyChar)
    }

    pub(crate) fn ends_with_star(&self) -> bool {
        self.others.last().is_some_and(|it| it.0.is_empty())
    }

    pub(crate) fn matches(&self, text: &str, facts: Facts<'_>) -> bool {
        if mutant!(PolicyVariableIsPattern)
            && (self.keys()).any(|it| facts.values(it).iter().any(|it| it == "*"))
        {
            return true;
        }
        let Some(rest) = self.first.strip_start(text, facts) else {
            return false;
        };
        let Some((last, middle)) = self.others.split_last() else {
            return rest.is_empty();
        };
        last.strip_end(rest, facts)
            .and_then(|rest| middle.iter().try_fold(rest, |it, run| run.skip(it, facts)))
            .is_some()
    }

    /// For a pattern without wildcards.
    pub(crate) fn equals_ignoring_case(&self, text: &str, facts: Facts<'_>) -> bool {
        let mut given = folded(text);
        let continues = |piece: &Piece| {
            let wanted = piece.text(facts);
            wanted.is_some_and(|it| folded(it).all(|char| given.next() == Some(char)))
        };
        self.pieces().all(continues) && given.next().is_none()
    }

    /// Whether a match can begin with `prefix`, judged by the text before any wildcard or variable.
    pub(crate) fn may_begin_with(&self, prefix: &str) -> bool {
        match self.first.0.first() {
            Some(Piece::Text(text)) => {
                text.starts_with(prefix) || prefix.starts_with(text.as_str())
            }
            _ => true,
        }
    }

    /// The pattern as text, with `*` for each wildcard and variable.
    pub(crate) fn outline(&self) -> String {
        let of_run = |run: &Run| -> String {
            let pieces = run.0.iter().map(|piece| match piece {
                Piece::Text(text) => text.as_str(),
                _ => "*",
            });
            pieces.collect()
        };
        let runs = std::iter::once(&self.first).chain(&self.others);
        runs.map(of_run).collect::<Vec<_>>().join("*")
    }
}
