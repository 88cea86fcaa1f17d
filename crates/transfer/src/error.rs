//! Why reading has stopped.

use std::fmt::Display;

/// One line that names the file, and the line if there is one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// What is wrong, and where.
    pub message: String,
    /// If a whole file must be replaced: the number of lines before it. Another attempt must not
    /// skip more.
    pub restart: Option<u64>,
    /// Whether the input is checked as a whole before its first write, like a template or a file
    /// of DynamoDB Local.
    pub is_checked_first: bool,
    /// `Some` if the user can answer it with a choice of [`Csv`](crate::Csv).
    pub question: Option<Question>,
}

/// What a CSV leaves open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Question {
    /// The message without its end, which names the flags of `import`.
    pub problem: String,
    /// The choice that answers it.
    pub topic: Topic,
}

/// One of the choices of [`Csv`](crate::Csv).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Topic {
    /// The type of this column.
    Type(String),
    /// The decimal mark.
    Decimal,
    /// The encoding.
    Encoding,
}

impl Error {
    pub(crate) fn new(place: impl Display, problem: impl Display) -> Self {
        Self::without_place(format!("{place}: {problem}"))
    }

    pub(crate) fn without_place(message: String) -> Self {
        Self {
            message,
            restart: None,
            is_checked_first: false,
            question: None,
        }
    }

    /// Makes it a question, and adds how the flags answer that.
    pub(crate) fn asking(self, topic: Topic, flags: &str) -> Self {
        Self {
            message: format!("{}: {flags}", self.message),
            question: Some(Question {
                problem: self.message,
                topic,
            }),
            ..self
        }
    }
}

/// What is wrong in a file whose name the caller knows.
#[derive(Debug)]
pub(crate) struct Problem {
    pub(crate) line: u64,
    pub(crate) text: String,
    /// The lines before it may be wrong too: gzip checks its data only at the end.
    pub(crate) spoils_file: bool,
    pub(crate) is_checked_first: bool,
}

impl Problem {
    pub(crate) fn at(line: u64, text: impl Into<String>) -> Self {
        let text = text.into();
        Self {
            line,
            text,
            spoils_file: false,
            is_checked_first: false,
        }
    }

    pub(crate) fn in_template(self) -> Self {
        Self {
            is_checked_first: true,
            ..self
        }
    }

    pub(crate) fn unreadable(line: u64, error: &dyn Display) -> Self {
        Self {
            spoils_file: true,
            ..Self::at(line, format!("can't read it: {error}"))
        }
    }
}

/// The beginning of a text from the input, for a message.
pub(crate) fn quoted(text: &str) -> String {
    match text.char_indices().nth(60) {
        Some((end, _)) => format!("`{}…`", &text[..end]),
        None => format!("`{text}`"),
    }
}
