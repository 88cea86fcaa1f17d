//! Says why a CSV is unclear, and which flag of `import` decides it.

use items::Kind;

use super::guess::Doubt;
use super::{NO_UTF_8, shown};
use crate::error::{Error, Problem, Topic};

const NAME_ENCODING: &str = "add --encoding with the file's encoding, such as windows-1252. It \
                             holds for all files, so import those in UTF-8 separately";
const NAME_MARK: &str =
    "add --decimal point if 1.5 is one and a half, or --decimal comma if 1,5 is";

/// The error for a problem in a file's row.
pub(super) fn of_row(file: &str, problem: &Problem) -> Error {
    let error = Error::new(format!("{file}, line {}", problem.line), &problem.text);
    if problem.text == NO_UTF_8 {
        error.asking(Topic::Encoding, NAME_ENCODING)
    } else {
        error
    }
}

/// The error for a column without a clear meaning.
pub(super) fn of_column(column: &str, doubt: &Doubt<'_>) -> Error {
    let cell = doubt.cell();
    let error = Error::new(
        format!("{}, line {}", cell.file, cell.line),
        format!(
            "{} in column {} {}",
            cell.shown,
            shown(column),
            problem(doubt)
        ),
    );
    let topic = match doubt {
        Doubt::Unclear(_) | Doubt::Exact(_) => Topic::Decimal,
        _ => Topic::Type(column.to_owned()),
    };
    error.asking(topic, &flags(column, doubt))
}

fn problem(doubt: &Doubt<'_>) -> String {
    match doubt {
        Doubt::Misfit(_, Kind::N) => {
            "is no plain number, unlike what the column seems to hold".to_owned()
        }
        Doubt::Misfit(_, kind) => format!("is no {}, unlike other cells", kind.name()),
        Doubt::Contradiction(_, kind) => format!(
            "does not fit the type {}, which the table's items have",
            kind.name()
        ),
        Doubt::MixedSample(_) => {
            "has no clear type, because the table's items have several".to_owned()
        }
        Doubt::MixedColumn(_) => {
            "has no clear type, because the downloaded items had several, which only JSON keeps"
                .to_owned()
        }
        Doubt::Quoted(_) => "is in quotes, which may mean text".to_owned(),
        Doubt::Downloaded(..) => {
            "has no clear type, because a download puts all but numbers in quotes".to_owned()
        }
        Doubt::Exact(_) => {
            "has a download's decimal point, but the column has decimal commas".to_owned()
        }
        Doubt::Unclear(_) => "may have a fraction or thousands".to_owned(),
        Doubt::OtherMark(_, mark) => format!("is no number with a decimal {}", mark.name()),
    }
}

fn flags(column: &str, doubt: &Doubt<'_>) -> String {
    let as_text = naming(column, Kind::S);
    match *doubt {
        Doubt::Misfit(..) | Doubt::Contradiction(..) | Doubt::OtherMark(..) => {
            format!("correct or empty the cell, or {as_text} for text")
        }
        Doubt::MixedSample(_) | Doubt::MixedColumn(_) => {
            format!("{as_text} for text, or name another type")
        }
        Doubt::Quoted(_) => {
            let as_number = naming(column, Kind::N);
            format!("{as_text} for text, or {as_number} for numbers")
        }
        Doubt::Downloaded(_, Kind::L) => {
            let as_list = naming(column, Kind::L);
            format!("{as_list} (or SS, NS or BS for a set), or {as_text} for text")
        }
        Doubt::Downloaded(_, kind) => format!("{}, or {as_text} for text", naming(column, kind)),
        Doubt::Exact(_) => "import this file alone, without --decimal".to_owned(),
        Doubt::Unclear(_) => NAME_MARK.to_owned(),
    }
}

/// How the user gives a column this type. The flag is as a shell takes it.
fn naming(column: &str, kind: Kind) -> String {
    let kind = kind.name();
    if column.contains(|it: char| it == ',' || it.is_control()) {
        return format!("give each heading a type, and this one ({kind})");
    }
    let separator = if column.starts_with('-') { '=' } else { ' ' };
    let word = format!("{column}:{kind}");
    format!("add --types{separator}{}", texts::shell_word(&word))
}
