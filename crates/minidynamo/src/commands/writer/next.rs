//! A command that a message tells the user to run next.

use std::fmt;

use super::Verb;
use crate::commands::Context;

/// It is printed in backticks, and reaches the same cluster.
#[derive(Debug, Clone)]
pub(in crate::commands) struct NextCommand {
    words: Vec<String>,
    connection: Vec<String>,
}

impl NextCommand {
    pub(in crate::commands) fn new(verb: Verb, context: &Context) -> Self {
        Self {
            words: vec!["minidynamo".to_owned(), verb.name().to_owned()],
            connection: context.connection_flags.clone(),
        }
    }

    /// The command that lists the items that this index has left out.
    pub(in crate::commands) fn of_left_out(table: &str, index: &str, context: &Context) -> Self {
        let command = Self {
            words: vec!["minidynamo".to_owned(), "scan".to_owned()],
            connection: context.connection_flags.clone(),
        };
        command.with(table).with_value("--left-out-of", Some(index))
    }

    /// The command that takes this file.
    pub(in crate::commands) fn of_file(
        verb: Verb,
        table: &str,
        file: &str,
        context: &Context,
    ) -> Self {
        let start = if file.starts_with('-') { "./" } else { "" };
        Self::new(verb, context)
            .with(table)
            .with(&format!("{start}{file}"))
    }

    pub(in crate::commands) fn with(mut self, argument: &str) -> Self {
        self.words.push(argument.to_owned());
        self
    }

    /// Adds a flag if it has a value.
    pub(in crate::commands) fn with_value(
        self,
        flag: &str,
        value: Option<impl fmt::Display>,
    ) -> Self {
        match value.map(|it| it.to_string()) {
            Some(value) if value.starts_with('-') => self.with(&format!("{flag}={value}")),
            Some(value) => self.with(flag).with(&value),
            None => self,
        }
    }

    pub(in crate::commands) fn text(&self) -> String {
        let words = self.words.iter().chain(&self.connection);
        let words: Vec<_> = words.map(|it| texts::shell_word(it)).collect();
        words.join(" ")
    }
}

impl fmt::Display for NextCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}`", self.text())
    }
}
