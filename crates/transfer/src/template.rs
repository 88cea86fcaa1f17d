//! Recognises templates, and passes on their tables and triggers.

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use templates::{ConstructNames, MAX_BYTES, Origin, Secrets, Template};

use crate::definition::Definition;
use crate::error::{Error, Problem};
use crate::input::Place;
use crate::receiver::Receiver;
use crate::scanner::{NO_UTF_8, Scanner, newlines};
use crate::shape::{self, Shape};
use crate::{assembly, text};

/// How much white space may precede a template in YAML.
const MAX_BLANKS: usize = 1024;

/// What templates or a file of DynamoDB Local define. A sink gets it at once, so that it can check
/// all of it first.
#[derive(Debug, Default)]
pub struct Application {
    /// Each table with its name.
    pub tables: Vec<(String, Definition, Place)>,
    /// The triggers of these tables, and of tables that must exist already.
    pub triggers: Vec<Trigger>,
    /// What messages about them must not show.
    pub secrets: Secrets,
}

/// A trigger in a template.
#[derive(Debug)]
pub struct Trigger {
    /// The table with the stream.
    pub table: String,
    /// The names under which the function may have an address, the best one first.
    pub function_names: Vec<String>,
    /// Its names in a program of CDK. An endpoint does not know them.
    pub construct_names: ConstructNames,
    /// The logical id by which SAM knows the function. `None` if its name is better for that.
    pub logical_id: Option<String>,
    /// How long the template lets the function run.
    pub timeout: Option<Duration>,
    /// The members of `CreateEventSourceMapping`, without the stream and the function.
    pub settings: Value,
    /// Where it is defined.
    pub at: Place,
}

pub(crate) fn new(file: &str, line: u64, text: String, origin: Origin) -> Template {
    let at = templates::Place {
        file: file.into(),
        line,
    };
    Template { at, text, origin }
}

/// The whole text, if it is a template in YAML. The scanner stays at its start.
pub(crate) fn yaml(scanner: &mut Scanner<'_>, skip: u64) -> Result<Option<String>, Problem> {
    // JSON in a pipe must not wait for more than its first byte.
    for wanted in 1..MAX_BLANKS {
        let start = scanner.look_ahead(wanted)?;
        if start.len() < wanted || !start.trim_start().is_empty() {
            break;
        }
    }
    if matches!(scanner.unread().trim_ascii_start(), [] | [b'{' | b'[', ..]) {
        return Ok(None);
    }
    let valid = scanner.look_ahead(MAX_BYTES + 4)?.len();
    let bytes = scanner.unread();
    let text = String::from_utf8_lossy(bytes);
    if shape::foreign(bytes).is_some()
        || !templates::is_yaml_template(&text)
        || is_json_below_header(&text, skip)
    {
        return Ok(None);
    }
    if valid < bytes.len().min(MAX_BYTES) {
        return Err(Problem::at(1 + newlines(&bytes[..valid]), NO_UTF_8).in_template());
    }
    Ok(Some(text.into_owned()))
}

/// Skipped lines may look like YAML. But a template has no bracket at the margin, and an import
/// that continues with `skip` still needs its templates.
fn is_json_below_header(text: &str, skip: u64) -> bool {
    let rest = text
        .lines()
        .skip(usize::try_from(skip).unwrap_or(usize::MAX));
    let mut rest = rest.map(str::trim).filter(|it| !it.is_empty()).peekable();
    let has_only_items = rest.peek().is_some() && rest.all(|it| it.starts_with("{\""));
    skip > 0 && (has_only_items || text.lines().any(|it| it.starts_with(['{', '['])))
}

/// The template, if a regular file has one and nothing else. Other files get their errors when it
/// is their turn.
pub(crate) fn in_file(path: &Path, origin: &Origin, skip: u64) -> Result<Option<Template>, Error> {
    if let Some(advice) = needs_tool(path) {
        return Err(Error {
            is_checked_first: true,
            ..Error::new(path.display(), advice)
        });
    }
    let opened = path
        .is_file()
        .then(|| text::decode(Box::new(File::open(path)?)));
    let Some(Ok(text)) = opened else {
        return Ok(None);
    };
    let (mut scanner, file) = (Scanner::new(text), path.to_string_lossy());
    match whole(&mut scanner, origin, skip) {
        Ok(found) => Ok(found.map(|(line, text, origin)| new(&file, line, text, origin))),
        Err(problem) if problem.spoils_file => Ok(None),
        Err(problem) => Err(Error {
            is_checked_first: problem.is_checked_first,
            ..Error::new(format!("{file}, line {}", problem.line), problem.text)
        }),
    }
}

/// What to do with a file that only its own tool can evaluate.
fn needs_tool(path: &Path) -> Option<&'static str> {
    let name = path.file_name()?.to_str()?;
    Some(match name.split_once('.').unwrap_or((name, "")) {
        ("serverless", "ts" | "js" | "mjs" | "cjs" | "mts" | "cts") => {
            "only Serverless can run this file: run `serverless print > printed.yml`, and import that"
        }
        ("serverless-compose", _) => {
            "this file of Serverless Compose only lists services: import the serverless.yml of each, all in one command"
        }
        ("cdk", "json") => "only CDK can run this program: run `cdk synth`, and import cdk.out",
        ("manifest", "json") if path.parent().is_some_and(assembly::is_assembly) => {
            "this file only lists CDK's stacks: import the folder that contains it"
        }
        ("terraform", "tfstate") => shape::OWN_STATE,
        ("tfplan", "") | (_, "tf" | "tf.json" | "tofu" | "tfplan") => {
            "only Terraform can evaluate this file: run `terraform plan -out=tfplan` and `terraform show -json tfplan > plan.json`, and import plan.json"
        }
        _ => return None,
    })
}

/// The first line, the text and the origin of a template.
fn whole(
    scanner: &mut Scanner<'_>,
    origin: &Origin,
    skip: u64,
) -> Result<Option<(u64, String, Origin)>, Problem> {
    if let Some(text) = yaml(scanner, skip)? {
        return Ok(Some((1, text, origin.clone())));
    }
    if scanner.peek()? != Some(b'{') {
        return Ok(None);
    }
    let (line, length) = (scanner.line, scanner.measure()?);
    let origin = match (origin, shape::of(scanner.preview(length))) {
        (Origin::Cdk { .. }, _) => origin.clone(),
        (_, Shape::Template(origin)) => origin,
        _ => return Ok(None),
    };
    let text = scanner
        .value(length)
        .map_err(Problem::in_template)?
        .to_owned();
    scanner.advance(length);
    Ok(scanner.peek()?.is_none().then_some((line, text, origin)))
}

impl Receiver<'_> {
    /// Takes a template that begins in this line of the current file.
    pub(crate) fn template(
        &mut self,
        line: u64,
        text: String,
        origin: Origin,
    ) -> Result<(), Problem> {
        let here = self.place(line);
        let taken = self.templates(&[new(&here.file, line, text, origin)], here.offset);
        taken.map_err(|error| {
            if error.at.file == here.file {
                Problem::at(error.at.line, error.text).in_template()
            } else {
                Problem::at(line, error.to_string()).in_template()
            }
        })
    }

    /// Takes templates that come after `offset` lines of the input.
    pub(crate) fn templates(
        &mut self,
        all: &[Template],
        offset: u64,
    ) -> Result<(), templates::Error> {
        let Some(first) = all.first() else {
            return Ok(());
        };
        let place = |at: &templates::Place| Place {
            file: at.file.clone(),
            line: at.line,
            offset,
            label: None,
        };
        let Some(parameters) = self.parameters else {
            return Err(templates::Error {
                at: first.at.clone(),
                text: "this is a template, which may read other files: use `minidynamo import`"
                    .to_owned(),
            });
        };
        let found = templates::read(all, parameters)?;
        let error = |at: &templates::Place, text: String| found.secrets.hide_in(at, &text);
        self.selection
            .announce(found.tables.iter().map(|it| it.name.clone()));
        let mut application = Application {
            secrets: found.secrets.clone(),
            ..Application::default()
        };
        for table in &found.tables {
            let error = |text| error(&table.at, text);
            if let Some(name) = self.selection.table(Some(&table.name)).map_err(error)? {
                let definition = Definition::parse(&table.properties.to_string()).map_err(error)?;
                application
                    .tables
                    .push((name, definition, place(&table.at)));
            }
        }
        for trigger in found.triggers {
            if let Some(table) = self.selection.mentioned(&trigger.table) {
                application.triggers.push(Trigger {
                    table,
                    function_names: trigger.function_names,
                    construct_names: trigger.construct_names,
                    logical_id: trigger.logical_id,
                    timeout: trigger.timeout,
                    settings: trigger.settings,
                    at: place(&trigger.at),
                });
            }
        }
        for warning in found.warnings {
            self.sink.warn(warning);
        }
        self.sink
            .application(application)
            .map_err(|text| error(&first.at, text))
    }
}
