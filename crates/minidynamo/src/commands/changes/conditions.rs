//! `--where`, `--old` and `--new`.

use dynamodb::item_file;
use dynamodb::json::Json;
use dynamodb::partiql::{Filter, UnseenNames, advice};
use items::EncodedItem;
use serde_json::value::RawValue;

use super::line::Line;
use crate::commands::call::unreadable;
use crate::failure::Failure;

#[derive(Debug, Default, clap::Args)]
pub(super) struct Flags {
    /// Keep the items whose old or new image matches this PartiQL condition
    #[arg(long = "where", value_name = "CONDITION")]
    either: Option<String>,
    /// Keep the items whose old image matches this condition. An insert has none
    #[arg(long, value_name = "CONDITION")]
    old: Option<String>,
    /// Keep the items whose new image matches this condition. A delete has none
    #[arg(long, value_name = "CONDITION")]
    new: Option<String>,
}

/// A line must pass all of them.
pub(super) struct Conditions {
    all: Vec<Condition>,
    names: UnseenNames,
    has_seen_lines: bool,
}

struct Condition {
    flag: &'static str,
    filter: Filter,
    tests_old: bool,
    tests_new: bool,
}

impl Conditions {
    pub(super) fn parse(flags: &Flags) -> Result<Self, Failure> {
        let mut all = Vec::new();
        let mut names = UnseenNames::default();
        for (flag, text) in [
            ("--where", &flags.either),
            ("--old", &flags.old),
            ("--new", &flags.new),
        ] {
            let Some(text) = text else { continue };
            if let Some(advice) = advice::for_quotes(text) {
                return Err(Failure::usage(format!("{flag}: {advice}")));
            }
            let filter = Filter::parse(text, Vec::new()).map_err(|error| in_flag(flag, &error))?;
            names.add(text, filter.paths().filter(|it| !filter.tests_absence(it)));
            all.push(Condition {
                flag,
                filter,
                tests_old: flag != "--new",
                tests_new: flag != "--old",
            });
        }
        Ok(Self {
            all,
            names,
            has_seen_lines: false,
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(super) fn matches(&mut self, line: &Line<'_>) -> Result<bool, Failure> {
        if self.is_empty() {
            return Ok(true);
        }
        let old = line.old_image.map(read).transpose()?;
        let new = line.new_image.map(read).transpose()?;
        self.has_seen_lines = true;
        for image in old.iter().chain(&new) {
            self.names.see(image);
        }
        for condition in &self.all {
            let holds = |image: &Option<EncodedItem>| {
                let holds = image
                    .as_ref()
                    .map_or(Ok(false), |it| condition.filter.holds(it));
                holds.map_err(|error| in_flag(condition.flag, &error))
            };
            if !((condition.tests_old && holds(&old)?) || (condition.tests_new && holds(&new)?)) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// About the names that no image had.
    pub(super) fn warnings(&self) -> Vec<String> {
        if self.has_seen_lines {
            self.names.warnings()
        } else {
            Vec::new()
        }
    }
}

fn read(image: &RawValue) -> Result<EncodedItem, Failure> {
    let item = Json::parse(image.get().as_bytes()).and_then(|it| item_file::read(&it));
    item.map_err(|error| unreadable(&error))
}

fn in_flag(flag: &str, error: &dynamodb::Error) -> Failure {
    Failure::usage(format!("{flag}: {}", error.message))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse([either, old, new]: [&str; 3]) -> Result<Conditions, Failure> {
        let given = |text: &str| (text != "-").then(|| text.to_owned());
        Conditions::parse(&Flags {
            either: given(either),
            old: given(old),
            new: given(new),
        })
    }

    #[test]
    fn each_condition_judges_its_images_that_exist() {
        let update = r#"{"OldImage":{"a":{"N":"1"}},"NewImage":{"a":{"N":"2"}}}"#;
        let insert = r#"{"NewImage":{"a":{"N":"2"}}}"#;
        for (line, flags, expected, warnings) in [
            (update, ["a = 1.0", "-", "-"], true, 0),
            (update, ["a > 1", "-", "-"], true, 0),
            (update, ["a = 1 AND a = 2", "-", "-"], false, 0),
            (update, ["-", "a = 1", "a = 2"], true, 0),
            (update, ["-", "a = 2", "-"], false, 0),
            (update, ["a = 1", "-", "a = 1"], false, 0),
            (update, ["b IS MISSING", "c <> 1", "-"], true, 1),
            (insert, ["a IS MISSING", "-", "-"], false, 0),
            (insert, ["-", "a <> 5", "-"], false, 0),
        ] {
            let mut conditions = parse(flags).unwrap();
            assert!(conditions.warnings().is_empty());
            let matches = conditions.matches(&serde_json::from_str(line).unwrap());
            assert_eq!(matches, Ok(expected), "{flags:?}");
            assert_eq!(conditions.warnings().len(), warnings, "{flags:?}");
        }
        for text in ["", "a", "a =", "a = ?", "a = 1 b", "a = 'b", r#"a <> "b""#] {
            let failure = parse(["-", text, "-"]).err().unwrap();
            assert!(
                failure.exit == 2 && failure.message.starts_with("--old: "),
                "{text}"
            );
        }
    }
}
