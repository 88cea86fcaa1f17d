//! Generates the table of `docs/reference/errors.md`.

use std::fmt::Write as _;
use std::fs;

use api::Reason;

use crate::checkout::root;

/// If the table differs, the test writes a new one, which only has to be committed.
#[test]
fn every_reason_of_an_error_is_documented() {
    let path = root().join("docs/reference/errors.md");
    let text = fs::read_to_string(&path).unwrap();
    let (before, rest) = text.split_once("errors.rs. -->\n").unwrap();
    let (_, after) = rest.split_once("<!-- end of the table -->").unwrap();
    let mut table =
        "\n| reason | gRPC code | exit code | what happened | what to do |\n|---|---|---|---|---|\n"
            .to_owned();
    for &reason in Reason::ALL {
        let code = upper_snake(&format!("{:?}", reason.code()));
        let (exit, meaning, advice) = (reason.exit_code(), reason.meaning(), reason.advice());
        writeln!(
            table,
            "| `{reason}` | `{code}` | {exit} | {meaning} | {advice} |"
        )
        .unwrap();
    }
    let right = format!("{before}errors.rs. -->\n{table}\n<!-- end of the table -->{after}");
    if text != right {
        fs::write(&path, right).unwrap();
        panic!("docs/reference/errors.md was out of date and is written anew: commit it");
    }
}

/// The gRPC form of a status code: `DataLoss` is `DATA_LOSS`.
fn upper_snake(name: &str) -> String {
    let mut upper = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !upper.is_empty() {
            upper.push('_');
        }
        upper.push(letter.to_ascii_uppercase());
    }
    upper
}
