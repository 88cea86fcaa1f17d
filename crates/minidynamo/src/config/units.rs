//! Refuses a server's size or duration that has no unit.
//!
//! `--change-log-space 100` would mean 100 bytes, and a stream would keep no records. The parsers
//! can't refuse it themselves, because commands share them: `--timeout 5` means five seconds.

use std::path::Path;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};
use toml::{Table, Value};

use super::findings::Findings;

#[derive(Clone, Copy)]
enum Quantity {
    Size,
    Duration,
}

/// Checks a server's flags, and the variables that stand for them.
pub(crate) fn check_flags(server: &Command, given: &ArgMatches, findings: &mut Findings) {
    for mistake in server.get_arguments().filter_map(|it| of_flag(it, given)) {
        findings.refuse(mistake);
    }
}

/// Compares a file's settings with the same ones as they would be printed, which adds their units.
pub(super) fn check_file(path: &Path, written: &Table, printed: &Table, findings: &mut Findings) {
    for mistake in of_table("", written, printed) {
        findings.refuse(format!("{}: {mistake}", path.display()));
    }
}

fn of_flag(flag: &Arg, given: &ArgMatches) -> Option<String> {
    let id = flag.get_id().as_str();
    let text = given.get_raw(id)?.next_back()?.to_str()?;
    if !is_bare_number(text) {
        return None;
    }
    let quantity = match flag.get_value_names()?.first()?.as_str() {
        "SIZE" => Quantity::Size,
        "DURATION" => Quantity::Duration,
        _ => return None,
    };
    let setting = match given.value_source(id)? {
        ValueSource::CommandLine => format!("--{} {text}", flag.get_long()?),
        ValueSource::EnvVariable => format!("{}={text}", flag.get_env()?.display()),
        _ => return None,
    };
    Some(without_unit(&setting, text, quantity))
}

/// `prefix` leads to these tables: it is empty, or ends with a dot.
fn of_table(prefix: &str, written: &Table, printed: &Table) -> Vec<String> {
    let mut mistakes = Vec::new();
    for (key, value) in written {
        let name = format!("{prefix}{}", key.escape_debug());
        match (value, printed.get(key)) {
            (Value::Table(written), Some(Value::Table(printed))) => {
                mistakes.extend(of_table(&format!("{name}."), written, printed));
            }
            (Value::String(text), Some(Value::String(understood)))
                if is_bare_number(text) && text != understood =>
            {
                let quantity = if understood.ends_with('B') {
                    Quantity::Size
                } else {
                    Quantity::Duration
                };
                mistakes.push(without_unit(&format!("{name} = {value}"), text, quantity));
            }
            _ => {}
        }
    }
    mistakes
}

/// Zero is the same in all units.
fn is_bare_number(text: &str) -> bool {
    text.bytes().all(|it| it.is_ascii_digit() || it == b'.')
        && text.parse::<f64>().is_ok_and(|it| it > 0.0)
}

fn without_unit(setting: &str, number: &str, quantity: Quantity) -> String {
    let examples = match quantity {
        Quantity::Size => format!("{number}B, {number}MiB or {number}GiB"),
        Quantity::Duration => format!("{number}ms, {number}s, {number}m or {number}h"),
    };
    format!("{setting} has no unit: add one, as in {examples}")
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use crate::cli::Cli;

    /// The error for a command line.
    fn refusal(line: &str) -> Option<String> {
        let mut cli = Cli::read(line.split(' ')).unwrap();
        Some(cli.findings.check().err()?.message)
    }

    #[test]
    fn each_bare_number_is_shown_with_units() {
        let said = refusal("minidynamo server --change-log-space 100 --replace-after 1.5").unwrap();
        for mistake in [
            "--change-log-space 100 has no unit: add one, as in 100B, 100MiB or 100GiB",
            "--replace-after 1.5 has no unit: add one, as in 1.5ms, 1.5s, 1.5m or 1.5h",
        ] {
            assert!(said.contains(mistake), "{said}");
        }
    }

    #[test]
    fn zero_and_the_numbers_of_commands_need_no_unit() {
        for line in [
            "minidynamo server --split-size 0 --cache-memory 2048B --workers 2 --zone 1",
            "minidynamo status --timeout 5",
        ] {
            assert_eq!(refusal(line), None);
        }
    }

    /// The check goes by the name of the value, so a flag with another name would miss it.
    #[test]
    fn each_flag_of_a_server_that_takes_a_unit_demands_it() {
        let mut refused = 0;
        let all = Cli::command();
        for server in ["dev", "local", "server", "router", "datanode"] {
            for flag in all.find_subcommand(server).unwrap().get_arguments() {
                let start = format!("minidynamo {server} --{}", flag.get_long().unwrap_or("-"));
                let takes = |value| {
                    let read = Cli::read(format!("{start} {value}").split(' '));
                    read.is_ok_and(|cli| !cli.findings.has_refusals())
                };
                if (takes("70s") || takes("70KiB")) && !takes("70x") {
                    assert!(!takes("70"), "{start}");
                    refused += 1;
                }
            }
        }
        assert!(refused > 30, "{refused}");
    }
}
