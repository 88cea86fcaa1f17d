//! The prompt of `sql`.

use std::path::PathBuf;

use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::DefaultHistory;
use rustyline::validate::{ValidationContext, ValidationResult, Validator};
use rustyline::{CompletionType, Config, Editor, Helper};

use super::split::Splitter;
use super::{Args, run_text};
use crate::commands::{Context, list_tables, pages};
use crate::failure::Failure;
use crate::{output, state_directory};

/// How many inputs the history keeps.
const HISTORY: usize = 1000;

const HELP: &str = r#"Statements end with `;`:
  SELECT * FROM orders WHERE customer = 'ada' AND day > 5;
  SELECT total FROM orders."by-day" WHERE day = 5;
  INSERT INTO orders VALUE {'customer': 'ada', 'day': 6};
  UPDATE orders SET paid = true WHERE customer = 'ada' AND day = 6;
  DELETE FROM orders WHERE customer = 'ada' AND day = 6;
A 'string' has single quotes, and a "name" may have double quotes.
There is no LIMIT, COUNT or JOIN. Ctrl-C stops a long result.
Commands:
  show tables  lists the tables
  wide         switches between whole values and values that fit the terminal
  exit         leaves, like Ctrl-D"#;

/// Asks for statements until the user leaves. Their errors are printed, and end nothing.
pub(super) async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    let tables = pages::table_names(&context.client).await?;
    let mut editor = editor().map_err(|error| no_terminal(&error))?;
    editor.set_helper(Some(Tables(tables)));
    let history = history_file();
    if let Some(path) = &history {
        // The first session has none.
        let _ = editor.load_history(path);
    }
    output::remark(
        "End a statement with `;`. Tab completes the names of tables. Ctrl-D leaves. Try `help`.",
    );
    let mut args = args.clone();
    loop {
        // On another thread, so that the client notices a connection that closes meanwhile.
        let asked = tokio::task::spawn_blocking(move || (editor.readline("sql> "), editor));
        let input;
        (input, editor) = asked.await.map_err(|error| no_terminal(&error))?;
        let input = match input {
            Ok(input) if Command::of(&input) == Some(Command::Exit) => return Ok(()),
            Ok(input) => input,
            Err(ReadlineError::Eof) => return Ok(()),
            Err(ReadlineError::Interrupted) => continue,
            Err(error) => return Err(no_terminal(&error)),
        };
        if let Some(path) = &history {
            // The prompt also works with a home that can't be written.
            let _ = editor.append_history(path);
        }
        context.throttle.reset();
        let result = tokio::select! {
            result = answer(&input, &mut args, context) => result,
            _ = tokio::signal::ctrl_c() => Err(Failure::new("interrupted: a write may still be applied")),
        };
        if let Err(failure) = result {
            failure.report(context.json());
        } else if let Ok(tables) = pages::table_names(&context.client).await {
            editor.set_helper(Some(Tables(tables)));
        }
    }
}

async fn answer(input: &str, args: &mut Args, context: &Context) -> Result<(), Failure> {
    match Command::of(input) {
        None => run_text(input, args, context).await?,
        Some(Command::Tables) => list_tables::run(context).await?,
        Some(Command::Help) => output::remark(HELP),
        Some(Command::Wide) => {
            args.wide = !args.wide;
            output::remark(if args.wide {
                "values stay whole"
            } else {
                "values are cut to fit"
            });
        }
        Some(Command::Exit) => {}
    }
    Ok(())
}

fn editor() -> rustyline::Result<Editor<Tables, DefaultHistory>> {
    let config = Config::builder()
        .max_history_size(HISTORY)?
        .auto_add_history(true)
        .completion_type(CompletionType::List);
    Editor::with_config(config.build())
}

fn no_terminal(error: &dyn std::error::Error) -> Failure {
    Failure::new(format!("can't read from the terminal: {error}"))
}

/// Creates the file's folder. `None` if that fails, or the user has no home.
fn history_file() -> Option<PathBuf> {
    Some(state_directory::create().ok()?.join("sql-history"))
}

/// An input that is no statement, and needs no semicolon.
#[derive(Debug, PartialEq, Eq)]
enum Command {
    Exit,
    Help,
    Tables,
    Wide,
}

impl Command {
    fn of(input: &str) -> Option<Self> {
        let input = input.trim().trim_end_matches(';').to_lowercase();
        match input.split_whitespace().collect::<Vec<_>>()[..] {
            ["exit" | "quit" | r"\q"] => Some(Self::Exit),
            ["help" | "?" | r"\?" | r"\h" | ".help"] | ["help", _] => Some(Self::Help),
            ["show", "tables"] | [r"\dt" | ".tables"] => Some(Self::Tables),
            ["wide"] => Some(Self::Wide),
            _ => None,
        }
    }
}

/// The names of the tables.
struct Tables(Vec<String>);

impl Tables {
    /// Where the last word of this text begins, and the names that it can become. They get quotes,
    /// because a name may be a keyword, or contain `-` or `.`.
    fn completions(&self, text: &str) -> (usize, Vec<String>) {
        let is_in_name = |it: char| it.is_ascii_alphanumeric() || "_.-".contains(it);
        let before = text.trim_end_matches(is_in_name);
        let typed = text.strip_prefix(before).unwrap_or_default();
        let names = self.0.iter().filter(|name| name.starts_with(typed));
        let start = before.strip_suffix('"').unwrap_or(before).len();
        (start, names.map(|name| format!("\"{name}\"")).collect())
    }
}

impl Completer for Tables {
    type Candidate = String;

    fn complete(
        &self,
        line: &str,
        position: usize,
        _: &rustyline::Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        Ok(self.completions(line.get(..position).unwrap_or(line)))
    }
}

impl Validator for Tables {
    /// Waits for the semicolon, because the next line could add a condition to a write.
    fn validate(&self, context: &mut ValidationContext<'_>) -> rustyline::Result<ValidationResult> {
        let mut splitter = Splitter::default();
        splitter.add(context.input());
        Ok(
            if splitter.is_open() && Command::of(context.input()).is_none() {
                ValidationResult::Incomplete
            } else {
                ValidationResult::Valid(None)
            },
        )
    }
}

impl Hinter for Tables {
    type Hint = String;
}

impl Highlighter for Tables {}

impl Helper for Tables {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_input_is_a_command() {
        for (input, command) in [
            ("help", Some(Command::Help)),
            (" SHOW  tables ; ", Some(Command::Tables)),
            ("quit;", Some(Command::Exit)),
            ("SELECT\nwide", None),
            ("show tables; DELETE", None),
        ] {
            assert_eq!(Command::of(input), command, "{input}");
        }
    }

    #[test]
    fn the_last_word_becomes_the_quoted_name_of_a_table() {
        let tables = Tables(vec!["old-people".to_owned(), "orders".to_owned()]);
        let cases: [(&str, usize, &[&str]); 4] = [
            ("FROM o", 5, &[r#""old-people""#, r#""orders""#]),
            ("FROM \"old-", 5, &[r#""old-people""#]),
            ("\u{e4} or", 3, &[r#""orders""#]),
            ("FROM x", 5, &[]),
        ];
        for (text, start, names) in cases {
            let found = tables.completions(text);
            assert_eq!(found.0, start);
            assert_eq!(found.1, names);
        }
    }
}
