//! The environment of a Serverless service, with the values of its `.env` file.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::names::Naming;
use crate::node::{Kind, Node};
use crate::stack::{Stack, boolean};
use crate::{Place, Result, quoted};

/// A shorter value is hidden only if it stands alone in quotes. It would match too many words.
const SHORTEST_SECRET: usize = 3;
/// A message may cut a value short, so this many characters identify it.
const SECRET_START: usize = 16;

/// The values that were taken from `.env` files, with their names.
#[derive(Default, Clone)]
pub struct Secrets(BTreeMap<String, String>);

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.values()).finish()
    }
}

impl Secrets {
    /// Replaces each value in a message by its variable.
    pub fn hide(&self, message: &str) -> String {
        let mut message = message.to_owned();
        // A value comes before those that are its beginning.
        for (value, name) in self.0.iter().rev() {
            let variable = format!("${{env:{name}}}");
            if value.len() < SHORTEST_SECRET {
                message = message.replace(&quoted(value), &quoted(&variable));
                continue;
            }
            let shown = quoted(value);
            let escaped = value.escape_debug().to_string();
            for spelling in BTreeSet::from([value, &shown[1..shown.len() - 1], &escaped]) {
                message = replace_starts(&message, spelling, &variable);
            }
        }
        message
    }

    /// Adds those of further templates.
    pub fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }
}

fn replace_starts(mut rest: &str, value: &str, by: &str) -> String {
    let start: String = value.chars().take(SECRET_START).collect();
    let mut done = String::new();
    while let Some(at) = rest.find(&start) {
        let pairs = rest[at..].chars().zip(value.chars());
        let common: usize = pairs
            .take_while(|it| it.0 == it.1)
            .map(|it| it.0.len_utf8())
            .sum();
        done.extend([&rest[..at], by]);
        rest = &rest[at + common..];
    }
    done + rest
}

/// A service's file of variables.
#[derive(Default)]
pub(crate) struct Dotenv {
    /// Each variable's name with its place, and its value as it is written.
    values: BTreeMap<String, (Node, String)>,
    /// Whether the service has `useDotenv`.
    is_used: bool,
    /// The value of `provider.stage`, which Serverless resolves before it reads the file.
    pub(crate) stage: Option<Node>,
}

impl Stack<'_> {
    /// Reads `.env.STAGE`, or else `.env`.
    pub(crate) fn read_dotenv(&self) -> Result<Dotenv> {
        let switch = self.own("useDotenv").ok();
        let is_used = switch.is_some_and(|it| it.as_str().and_then(boolean) == Some(true));
        let of_stage = self.stage().map(|it| format!(".env.{it}"));
        let names = of_stage.iter().map(String::as_str).chain([".env"]);
        let mut dotenv = Dotenv {
            values: BTreeMap::new(),
            is_used,
            stage: self.own("provider.stage").ok().filter(|_| is_used),
        };
        let Some(path) = names.map(|it| self.root.beside(it)).find(|it| it.is_file()) else {
            return Ok(dotenv);
        };
        let text = match self.read(&self.root, &path) {
            Err(_) if !is_used => return Ok(dotenv),
            text => text?.replace("\r\n", "\n").replace('\r', "\n"),
        };
        let mut at = Place {
            file: path.to_string_lossy().into(),
            line: 1,
        };
        let mut rest = text.trim_start_matches('\u{feff}');
        while !rest.is_empty() {
            let (entry, after) = entry(rest);
            if let Some((name, value)) = entry {
                let node = Node::new(at.clone(), Kind::Text(name.to_owned()));
                self.spend(&node, name.len())?;
                dotenv.values.insert(name.to_owned(), (node, value));
            }
            at.line += rest[..rest.len() - after.len()].matches('\n').count() as u64;
            rest = after;
        }
        Ok(dotenv)
    }

    /// The value of `env:NAME`. The process's own variables win.
    pub(crate) fn environment(&self, name: &str) -> Result<Option<String>> {
        if let Ok(value) = std::env::var(name) {
            return Ok(Some(value));
        }
        let found = self.dotenv.values.get(name);
        let Some((at, text)) = found.filter(|_| self.project.naming.get() != Naming::Earlier)
        else {
            return Ok(None);
        };
        if !self.dotenv.is_used {
            let (flag, name) = (quoted(&format!("--parameter {name}=VALUE")), quoted(name));
            self.warn(&at.error(format!(
                "{name} is not used, because the service lacks `useDotenv: true`: add that, or {flag}"
            )));
            return Ok(None);
        }
        let value = self.expand_dotenv(at, text)?;
        if !value.is_empty() {
            let mut secrets = self.project.secrets.borrow_mut();
            secrets.0.insert(value.clone(), name.to_owned());
        }
        Ok(Some(value))
    }

    /// Replaces `$NAME`, `${NAME}`, `${NAME:-DEFAULT}` and `${NAME:+OTHER}` in a variable's value.
    fn expand_dotenv(&self, variable: &Node, text: &str) -> Result<String> {
        self.nested(variable, || {
            let (mut done, mut rest) = (String::new(), text);
            self.spend(variable, text.len())?;
            while let Some((before, after)) = rest.split_once('$') {
                let found = reference(after).filter(|_| !before.ends_with('\\'));
                let Some((reference, after)) = found else {
                    self.spend(variable, after.len())?;
                    done.extend([before.strip_suffix('\\').unwrap_or(before), "$"]);
                    rest = after;
                    continue;
                };
                let (name, other) = reference.split_once(['-', '+']).unwrap_or((reference, ""));
                let is_inverse = reference[name.len()..].starts_with('+');
                let name = name.trim_end_matches(':');
                let value = match variable.as_str() {
                    Some(own) if own == name => None,
                    _ => self.environment(name)?.filter(|it| !it.is_empty()),
                };
                let value = match (value, is_inverse) {
                    (Some(value), false) => value,
                    (None, true) => String::new(),
                    _ => self.expand_dotenv(variable, other)?,
                };
                self.spend(variable, value.len())?;
                done.extend([before, &value]);
                rest = after;
            }
            Ok(done + rest)
        })
    }
}

/// Takes the text after `$`. Returns what the reference says, and the text after it.
fn reference(text: &str) -> Option<(&str, &str)> {
    let Some(inner) = text.strip_prefix('{') else {
        let rest = text.trim_start_matches(|it: char| it.is_ascii_alphanumeric() || it == '_');
        let is_name = text.starts_with(|it: char| it.is_ascii_alphabetic() || it == '_');
        return is_name.then(|| text.split_at(text.len() - rest.len()));
    };
    let mut depth = 1;
    let (end, _) = inner.match_indices(['{', '}']).find(|(_, bracket)| {
        depth += if *bracket == "{" { 1 } else { -1 };
        depth == 0
    })?;
    Some((&inner[..end], &inner[end + 1..]))
}

/// The name and the value that begin in the first line, and the text after them.
fn entry(text: &str) -> (Option<(&str, String)>, &str) {
    let (line, next) = text.split_once('\n').unwrap_or((text, ""));
    let start = line.trim_start();
    let start = start.strip_prefix("export ").unwrap_or(start).trim_start();
    let rest =
        start.trim_start_matches(|it: char| it.is_ascii_alphanumeric() || "_.-".contains(it));
    let name = &start[..start.len() - rest.len()];
    let value = rest
        .trim_start()
        .strip_prefix('=')
        .or_else(|| rest.strip_prefix(": "));
    let Some(value) = value.filter(|_| !name.is_empty()).map(str::trim_start) else {
        return (None, next);
    };
    // A value in quotes may have several lines.
    if let Some(quote) = value.chars().next().filter(|it| "'\"`".contains(*it))
        && let inner = &text[line.len() - value.len() + 1..]
        && let mut ends = inner.match_indices(quote)
        && let Some((end, _)) = ends.find(|(at, _)| !inner[..*at].ends_with('\\'))
        && let (tail, next) = inner[end + 1..]
            .split_once('\n')
            .unwrap_or((&inner[end + 1..], ""))
        && tail.trim_start().chars().next().is_none_or(|it| it == '#')
    {
        let value = match quote {
            '"' => inner[..end].replace("\\n", "\n").replace("\\r", "\r"),
            _ => inner[..end].to_owned(),
        };
        return (Some((name, value)), next);
    }
    let value = value.split('#').next().unwrap_or_default().trim_end();
    (Some((name, value.to_owned())), next)
}
