//! Finds the variables `MINIDYNAMO_*` that nothing reads.
//!
//! A misspelt one is an error: without `MINIDYNAMO_BACKUP_KEYS`, say, backups would be plain. The
//! others get only a warning, because another program or release may have set them.

use std::collections::BTreeSet;
use std::ffi::OsStr;

use clap::{Arg, Command};

use super::findings::Findings;

const PREFIX: &str = "MINIDYNAMO_";

/// The variables that belong to no flag, without their prefix.
const OTHER_VARIABLES: &[&[&str]] = &[
    // Of servers.
    &["COMPATIBLE_WITH", "MERGE_THREADS", "PARENT_PID"],
    // Of the packages for test runners. A server has its own warning for most.
    &[
        "CONTROLS",
        "EXPIRY",
        "ROUGH",
        "ROUGH_EFFECTS",
        "THROTTLE",
        "VITEST",
    ],
    // Of commands.
    &["KEY", "FROM_KEY", "TO_KEY", "FROM_CA_FILE", "TO_CA_FILE"],
    &["AWS_ENDPOINT", "AWS_STREAMS_ENDPOINT"],
    // Of the project's own tests.
    &[
        "CHURN_SEED",
        "KEEP_LOGS",
        "LAST_RELEASE",
        "NO_SKIPS",
        "OLD_RELEASE",
        "SOAK",
    ],
];

/// A known name is suggested if it shares this part of its pairs of letters with the given one.
const LEAST_SIMILARITY: f64 = 0.5;

/// A name is misspelt if it differs from a known one in at most one of this many letters.
const LETTERS_PER_TYPO: usize = 5;

/// Checks the variables of this process.
pub(crate) fn check(all: &Command, findings: &mut Findings) {
    let variables = std::env::vars_os().filter(|(_, value)| !value.is_empty());
    let names: Vec<_> = variables
        .map(|(name, _)| name.to_string_lossy().into_owned())
        .collect();
    check_names(all, &names, findings);
}

/// Names no value, because that may be a secret.
fn check_names(all: &Command, names: &[String], findings: &mut Findings) {
    let mut known: BTreeSet<&str> = OTHER_VARIABLES.concat().into_iter().collect();
    add_variables(all, &mut known);
    for name in names {
        let Some(given) = name.strip_prefix(PREFIX) else {
            continue;
        };
        if known.contains(given) || is_of_kubernetes(name, names) {
            continue;
        }
        let given = given.to_ascii_uppercase();
        let name = name.escape_debug();
        if let Some(meant) = misspelt(&given, &known) {
            findings.refuse(format!(
                "the variable {name} is unknown: name it {PREFIX}{meant}, or remove it"
            ));
            continue;
        }
        let advice = match most_similar(&given, &known) {
            Some(similar) => format!("use {PREFIX}{similar} if you mean that"),
            None => "see docs/reference/settings.md".to_owned(),
        };
        findings.doubt(format!(
            "the variable {name} is unknown, and has no effect: {advice}"
        ));
    }
}

fn add_variables<'a>(command: &'a Command, known: &mut BTreeSet<&'a str>) {
    let names = command.get_arguments().filter_map(Arg::get_env);
    known.extend(
        names
            .filter_map(OsStr::to_str)
            .filter_map(|it| it.strip_prefix(PREFIX)),
    );
    for inner in command.get_subcommands() {
        add_variables(inner, known);
    }
}

/// For each service `NAME`, Kubernetes sets `NAME_SERVICE_HOST`, `NAME_SERVICE_PORT…` and `NAME_PORT…`.
fn is_of_kubernetes(name: &str, names: &[String]) -> bool {
    let services = names
        .iter()
        .filter_map(|it| it.strip_suffix("_SERVICE_HOST"));
    let mut rests = services.filter_map(|service| name.strip_prefix(service));
    rests.any(|rest| rest.starts_with("_SERVICE_") || rest.starts_with("_PORT"))
}

/// The known name that this one is a misspelling of.
fn misspelt<'a>(name: &str, known: &BTreeSet<&'a str>) -> Option<&'a str> {
    let typos = |other: &str| strsim::osa_distance(name, other);
    let nearest = known.iter().min_by_key(|it| typos(it))?;
    (typos(nearest) <= nearest.len() / LETTERS_PER_TYPO).then_some(nearest)
}

fn most_similar<'a>(name: &str, known: &BTreeSet<&'a str>) -> Option<&'a str> {
    let similarity = |other: &str| strsim::sorensen_dice(name, other);
    let best = known
        .iter()
        .max_by(|a, b| similarity(a).total_cmp(&similarity(b)))?;
    (similarity(best) >= LEAST_SIMILARITY).then_some(best)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::Cli;

    fn findings_for(names: &[String]) -> Findings {
        let mut findings = Findings::default();
        check_names(&Cli::command(), names, &mut findings);
        findings
    }

    #[test]
    fn only_variables_that_nothing_reads_are_unknown() {
        let doubts = |names: &str| {
            let names: Vec<_> = names.split(' ').map(str::to_owned).collect();
            findings_for(&names).accept().unwrap()
        };
        for known in [
            "PATH MINIDYNAMO_DATA_DIR MINIDYNAMO_ROUTER MINIDYNAMO_KEY MINIDYNAMO_COMPATIBLE_WITH",
            "MINIDYNAMO_SERVICE_HOST MINIDYNAMO_SERVICE_PORT_GRPC MINIDYNAMO_PORT_8000_TCP_ADDR",
            "MINIDYNAMO_ZK_SERVICE_HOST MINIDYNAMO_ZK_PORT",
        ] {
            assert_eq!(doubts(known), [""; 0]);
        }
        for (name, advice) in [
            ("MINIDYNAMO_COMPATIBLE", "use MINIDYNAMO_COMPATIBLE_WITH if"),
            (
                "MINIDYNAMO_RECOVERY_DAYS",
                "use MINIDYNAMO_BACKUP_RECOVERY_DAYS if",
            ),
            ("MINIDYNAMO_ENDPOINT", "MINIDYNAMO_ENDPOINT is unknown"),
            ("MINIDYNAMO_HOST", "MINIDYNAMO_HOST is unknown"),
            ("MINIDYNAMO_ZK_PORT", "MINIDYNAMO_ZK_PORT is unknown"),
            (
                "MINIDYNAMO_\x1b\n",
                "MINIDYNAMO_\\u{1b}\\n is unknown, and has no effect: see docs",
            ),
        ] {
            let found = doubts(name);
            assert!(found.len() == 1 && found[0].contains(advice), "{found:?}");
        }
    }

    #[test]
    fn each_misspelt_variable_is_refused() {
        let cases = [
            ("BACKUP_KEY", "BACKUP_KEYS"),
            ("CERT", "CERTS"),
            ("COMPATABLE_WIHT", "COMPATIBLE_WITH"),
            ("data_dir", "DATA_DIR"),
        ];
        let findings = findings_for(&cases.map(|(given, _)| format!("{PREFIX}{given}")));
        assert_eq!(findings.refusals().len(), cases.len());
        for (error, (_, meant)) in findings.refusals().into_iter().zip(cases) {
            assert!(error.contains(&format!("it {PREFIX}{meant},")), "{error}");
        }
    }
}
