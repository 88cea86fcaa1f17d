//! One man page. `clap_mangen` writes the options. Its synopsis has no values, and it would join the
//! examples into a paragraph.

use std::io::{self, Write as _};

use clap::{Arg, ArgAction, Command};
use clap_mangen::Man;
use clap_mangen::roff::{Roff, bold, roman};

/// What a terminal of 80 columns leaves for an example.
const EXAMPLE_WIDTH: usize = 70;

/// The page of a command that is built.
pub(super) fn render(command: &Command) -> io::Result<Vec<u8>> {
    let (man, mut page) = (Man::new(command.clone()), Vec::new());
    let after = command.get_after_long_help().or(command.get_after_help());
    let after = after.map_or_default(ToString::to_string);
    let (mut notes, mut examples) = (Roff::new(), Roff::new());
    for paragraph in after.split_terminator("\n\n") {
        if let Some(lines) = paragraph.strip_prefix("Examples:\n") {
            examples.control("SH", ["EXAMPLES"]).control("nf", []);
            let lines: Vec<_> = lines.lines().map(example).collect();
            examples.text([roman(lines.join("\n\n"))]).control("fi", []);
        } else {
            notes.control("PP", []).text([roman(paragraph)]);
        }
    }
    man.render_title(&mut page)?;
    man.render_name_section(&mut page)?;
    // Without hyphenation, so that the name of an option stays whole.
    writeln!(page, ".SH SYNOPSIS\n.nh\n.ad l\n{}", synopsis(command))?;
    man.render_description_section(&mut page)?;
    notes.to_writer(&mut page)?;
    man.render_options_section(&mut page)?;
    if command.has_subcommands() {
        man.render_subcommands_section(&mut page)?;
    }
    variables(command).to_writer(&mut page)?;
    examples.to_writer(&mut page)?;
    if command.get_version().is_some() {
        man.render_version_section(&mut page)?;
    }
    Ok(page)
}

fn visible(command: &Command) -> impl Iterator<Item = &Arg> {
    command.get_arguments().filter(|arg| !arg.is_hide_set())
}

fn flag(arg: &Arg) -> Option<String> {
    let long = arg.get_long().map(|long| format!("--{long}"));
    long.or_else(|| arg.get_short().map(|short| format!("-{short}")))
}

fn synopsis(command: &Command) -> String {
    let name = command.get_bin_name().unwrap_or(command.get_name());
    let mut words = vec![format!(r"\fB{name}\fR")];
    let mut arguments: Vec<_> = visible(command).collect();
    arguments.sort_by_key(|arg| arg.is_positional());
    for arg in arguments {
        let values = arg
            .get_value_names()
            .filter(|_| arg.get_action().takes_values());
        let values = values
            .into_iter()
            .flatten()
            .map(|name| format!(r"\fI{name}\fR"));
        let flag = flag(arg).map(|flag| format!(r"\fB{flag}\fR"));
        let mut parts: Vec<_> = flag.into_iter().chain(values).collect();
        if arg.is_require_equals_set()
            && let [flag, value] = &parts[..]
        {
            parts = vec![format!("{flag}[={value}]")];
        }
        let word = parts.join(r"\ ");
        let dots = if matches!(arg.get_action(), ArgAction::Append) {
            "..."
        } else {
            ""
        };
        words.push(if arg.is_required_set() {
            word + dots
        } else {
            format!("[{word}]{dots}")
        });
    }
    if command.has_subcommands() {
        words.push(r"\fICOMMAND\fR".to_owned());
    }
    words.join(" ").replace('-', r"\-")
}

fn variables(command: &Command) -> Roff {
    let of_option = |arg: &Arg| {
        let name = arg.get_env()?.to_string_lossy().into_owned();
        Some((
            name,
            format!("The value of {}, unless that is given.", flag(arg)?),
        ))
    };
    let mut variables: Vec<_> = visible(command).filter_map(of_option).collect();
    if visible(command).any(|arg| arg.get_id() == "ca_file") {
        variables.push((
            "MINIDYNAMO_KEY".into(),
            "The access key, as ID:SECRET.".into(),
        ));
    }
    let mut section = Roff::new();
    if !variables.is_empty() {
        section.control("SH", ["ENVIRONMENT"]);
    }
    for (name, meaning) in variables {
        section
            .control("TP", [])
            .text([bold(name)])
            .text([roman(meaning)]);
    }
    section
}

/// An example of `--help` in short lines that a shell accepts. Its explanation becomes a comment.
fn example(line: &str) -> String {
    let (command, mut text) = match line.trim().split_once("  ") {
        Some((command, comment)) => (command, format!("# {}\n", comment.trim())),
        None => (line.trim(), String::new()),
    };
    let (mut quote, mut column) = (None, 0);
    let ends_word = |character: char| {
        if quote == Some(character) {
            quote = None;
        } else if quote.is_none() && matches!(character, '\'' | '"') {
            quote = Some(character);
        }
        quote.is_none() && character == ' '
    };
    for word in command.split_inclusive(ends_word) {
        if column + word.len() > EXAMPLE_WIDTH {
            text.push_str("\\\n    ");
            column = 4;
        }
        text.push_str(word);
        column += word.len();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_example_breaks_outside_of_quotes() {
        let start = "x".repeat(60);
        assert_eq!(
            example(&format!("  {start} \"it's a b c d\" e   why")),
            format!("# why\n{start} \\\n    \"it's a b c d\" e")
        );
    }
}
