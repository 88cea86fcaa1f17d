//! Finds the tables and triggers in templates of CloudFormation, SAM, CDK and Serverless.
//!
//! A template describes a whole application, and many of its values exist only at AWS. So values
//! are resolved on demand: `tables` and `triggers` ask for what they need, one level at a time.
//! Serverless's `variables` are expanded first, then CloudFormation's `functions` are applied.
//! All this work has one budget, which also ends cycles.
//!
//! The crate runs no code and uses no network. It reads only the files and the environment
//! variables that a `serverless.yml` names.

mod functions;
mod node;
mod references;
mod resources;
mod stack;
mod tables;
#[cfg(test)]
mod tests;
mod triggers;
mod variables;
mod yaml;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use crate::stack::Stack;

/// The size of the largest template. CloudFormation allows 1 MB.
pub const MAX_BYTES: usize = 4 << 20;

/// The values that the user gives, by name.
pub type Parameters = BTreeMap<String, String>;

type Result<T> = std::result::Result<T, Error>;

/// A line in a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Place {
    /// The file's path.
    pub file: Arc<str>,
    /// The line, from 1.
    pub line: u64,
}

impl Place {
    fn error(&self, text: impl Into<String>) -> Error {
        Error {
            at: self.clone(),
            text: text.into(),
        }
    }
}

/// What is wrong in a template.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Error {
    /// Where it is. This may be in an included file.
    pub at: Place,
    /// One line, without the place.
    pub text: String,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, line {}: {}", self.at.file, self.at.line, self.text)
    }
}

impl std::error::Error for Error {}

/// A template that is not parsed yet.
#[derive(Debug)]
pub struct Template {
    /// Where the text begins. Included files are relative to this file.
    pub at: Place,
    /// YAML or JSON.
    pub text: String,
}

/// A table in a template.
#[derive(Debug)]
pub struct Table {
    /// Where it is defined.
    pub at: Place,
    /// Its `TableName`, or else its logical id.
    pub name: String,
    /// The properties of an equivalent `AWS::DynamoDB::Table`.
    pub properties: Value,
}

/// A trigger in a template.
#[derive(Debug)]
pub struct Trigger {
    /// Where it is defined.
    pub at: Place,
    /// The table with the stream. The template need not define it.
    pub table: String,
    /// The function's name at AWS, then its name in the template.
    pub function_names: Vec<String>,
    /// The function's logical id, if a template defines it. Serverless's functions have none.
    pub logical_id: Option<String>,
    /// How long the template lets the function run.
    pub timeout: Option<Duration>,
    /// The members of `CreateEventSourceMapping`, without the stream and the function.
    pub settings: Value,
}

/// What some templates define together.
#[derive(Debug, Default)]
pub struct Application {
    /// The tables whose conditions hold.
    pub tables: Vec<Table>,
    /// The triggers whose conditions hold.
    pub triggers: Vec<Trigger>,
    /// What is left out, and why.
    pub warnings: Vec<String>,
}

/// Whether a text has the sections of a template in YAML. It may still have errors.
pub fn is_yaml_template(text: &str) -> bool {
    let mut names = text
        .split(['\n', '\r'])
        .filter_map(|line| line.split_once(':'));
    names.any(|(name, _)| {
        // Indented JSON can have such members too, but only in quotes.
        let name = name.trim_matches(['"', '\'']).trim();
        matches!(name, "AWSTemplateFormatVersion" | "Resources" | "service")
    })
}

/// Reads templates, which may import each other's exports.
pub fn read(templates: &[Template], parameters: &Parameters) -> Result<Application> {
    let stacks = templates.iter().map(|it| Stack::new(it, parameters));
    let mut stacks = stacks.collect::<Result<Vec<_>>>()?;
    let mut exports = Parameters::new();
    if stacks.len() > 1 {
        exports.extend(stacks.iter().flat_map(Stack::exports));
    }
    let mut found = Application::default();
    for stack in &mut stacks {
        stack.imports = Some(&exports);
        found.tables.extend(stack.tables()?);
        found.triggers.extend(stack.triggers()?);
        // Values that are optional ignore errors, but an exhausted budget must not go unnoticed.
        stack.spend(&stack.root, 0)?;
        found.warnings.extend(stack.warnings.take());
    }
    let mut places = BTreeMap::new();
    for table in &found.tables {
        if let Some(Place { file, line }) = places.insert(&table.name, &table.at) {
            let name = quoted(&table.name);
            let text = format!(
                "table {name} is also defined in {file}, line {line}: both become one table"
            );
            found.warnings.push(table.at.error(text).to_string());
        }
    }
    for name in parameters.keys() {
        if !stacks.iter().any(|stack| stack.knows_parameter(name)) {
            let name = quoted(name);
            found
                .warnings
                .push(format!("no table or trigger uses the parameter {name}"));
        }
    }
    if found.tables.is_empty() && found.triggers.is_empty() {
        let files = templates.iter().map(|it| &it.at.file);
        found
            .warnings
            .extend(files.map(|it| format!("{it} defines no table and no trigger")));
    }
    Ok(found)
}

/// The beginning of a text from a template, for a message.
fn quoted(text: &str) -> String {
    let mut shown = String::from("`");
    for character in text.chars().take(200) {
        if character.is_control() {
            shown.extend(character.escape_debug());
        } else {
            shown.push(character);
        }
    }
    shown + "`"
}
