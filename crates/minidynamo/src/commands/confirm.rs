//! Asks before a command destroys data.

use std::io::{self, BufRead, IsTerminal, Write};

use crate::failure::Failure;

/// Whether the command may go on. Scripts are never asked.
pub(super) fn confirm(question: &str) -> Result<bool, Failure> {
    let is_watched = io::stdin().is_terminal() && io::stderr().is_terminal();
    Ok(!is_watched || confirmed(question, io::stdin().lock(), io::stderr())?)
}

/// Asks the user. Only a clear yes counts.
fn confirmed(
    question: &str,
    mut answers: impl BufRead,
    mut questions: impl Write,
) -> Result<bool, Failure> {
    let failed = |error| Failure::new(format!("can't ask for confirmation: {error}; see --yes"));
    write!(questions, "{question} [y/N] ")
        .and_then(|()| questions.flush())
        .map_err(failed)?;
    let mut answer = String::new();
    answers.read_line(&mut answer).map_err(failed)?;
    Ok(["y", "yes"].contains(&&*answer.trim().to_lowercase()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clear_yes_confirms() {
        for (answer, yes) in [
            ("y\n", true),
            ("Yes\n", true),
            ("\n", false),
            ("", false),
            ("n\n", false),
            ("people\n", false),
        ] {
            let mut question = Vec::new();
            let confirmed = confirmed("Delete table people?", answer.as_bytes(), &mut question);
            assert_eq!(confirmed.unwrap(), yes, "{answer}");
            assert!(
                String::from_utf8(question)
                    .unwrap()
                    .contains("table people")
            );
        }
    }
}
