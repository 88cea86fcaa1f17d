//! Finds the tables and triggers in templates of CloudFormation, SAM, CDK and Serverless, and in
//! plans of Terraform.
//!
//! A template describes a whole application, and many of its values exist only at AWS. So values
//! are resolved on demand: `tables` and `triggers` ask for what they need, one level at a time.
//! Serverless's `variables` are expanded first, then CloudFormation's `functions` are applied.
//! Each template becomes a `stack`, and so does each one that is `nested` in it. The stacks of a
//! `project` ask each other for their `outputs`. All work for a template has one budget.
//!
//! The crate runs no code and uses no network. It reads only the files and the environment
//! variables that a template names, and the `.env` beside a `serverless.yml`.

mod constructs;
mod dotenv;
mod environment;
mod framework;
mod functions;
mod names;
mod nested;
mod node;
mod outputs;
mod project;
mod references;
mod resources;
mod roles;
mod secrets;
mod serverless;
mod stack;
mod stored;
mod tables;
mod terraform;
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

use crate::project::Project;
pub use crate::secrets::Secrets;

/// The size of the largest template. CloudFormation allows 1 MB.
pub const MAX_BYTES: usize = 4 << 20;

/// The values that the user gives, by name.
pub type Parameters = BTreeMap<String, String>;

/// The environment variables of a function, by name.
pub type Variables = BTreeMap<String, String>;

type Result<T> = std::result::Result<T, Error>;

/// A line in a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Place {
    /// The file's path.
    pub file: Arc<str>,
    /// The line, from 1.
    pub line: u64,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, line {}", self.file, self.line)
    }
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
        write!(f, "{}: {}", self.at, self.text)
    }
}

impl std::error::Error for Error {}

/// The tool that has written a template, as far as the text does not tell it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Origin {
    /// CloudFormation, SAM or Serverless.
    #[default]
    Any,
    /// CDK, whose manifest describes the stack.
    Cdk {
        /// The stack's name.
        name: String,
        /// `AWS::AccountId` and `AWS::Region`, if the program fixes them.
        environment: Parameters,
    },
    /// `terraform show -json`.
    Terraform,
}

/// A template that is not parsed yet.
#[derive(Debug)]
pub struct Template {
    /// Where the text begins. Included files are relative to this file.
    pub at: Place,
    /// YAML or JSON.
    pub text: String,
    /// How to read it.
    pub origin: Origin,
}

/// A table in a template.
#[derive(Debug)]
pub struct Table {
    /// Where it is defined.
    pub at: Place,
    /// Its `TableName`, or else a name from its logical id.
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
    /// Its names in a program of CDK.
    pub construct_names: ConstructNames,
    /// The logical id by which SAM knows the function. `None` if its name is better for that.
    pub logical_id: Option<String>,
    /// How long the template lets the function run.
    pub timeout: Option<Duration>,
    /// The members of `CreateEventSourceMapping`, without the stream and the function.
    pub settings: Value,
}

/// The names that a function has from its construct in CDK.
#[derive(Debug, Clone, Default)]
pub struct ConstructNames {
    /// Those that stand for this function.
    pub own: Vec<String>,
    /// Those that fit another function as well, and so stand for none.
    pub shared: Vec<String>,
}

/// What a function has at AWS.
#[derive(Debug, Clone)]
pub struct Function {
    /// Without the values that can't be resolved, and those from the environment, `.env`, `NoEcho`
    /// parameters or sensitive values.
    pub variables: Variables,
    /// Its role, or one line on why that can't be resolved.
    pub role: std::result::Result<Arc<Role>, String>,
}

/// The role of a function.
#[derive(Debug)]
pub struct Role {
    /// Its name in the template.
    pub name: String,
    /// The region of its stack.
    pub region: String,
    /// For each statement about DynamoDB, its place and a policy in JSON that has only it.
    pub policies: Vec<(String, String)>,
    /// Whether a value in the policies may be a secret, which no message may show.
    pub has_secret: bool,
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
    /// What messages about these tables and triggers must not show.
    pub secrets: Secrets,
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

/// Reads templates, which may use each other's outputs.
pub fn read(templates: &[Template], parameters: &Parameters) -> Result<Application> {
    let project = Project::new(parameters);
    let found = project.read(templates);
    let secrets = project.secrets.take();
    let warnings = project.warnings.take();
    let mut found = found.map_err(|Error { at, text }| {
        // A part that is missing may be the cause.
        let part = warnings.iter().find(|it| it.contains(": a part of "));
        let cause = part.map_or_default(|it| format!(". Also, {it}"));
        secrets.hide_in(&at, &(text + &cause))
    })?;
    found.warnings = warnings.iter().map(|it| secrets.hide(it)).collect();
    found.secrets = secrets;
    Ok(found)
}

/// All functions, for each of their names.
pub fn functions(
    templates: &[Template],
    parameters: &Parameters,
) -> Result<BTreeMap<String, Function>> {
    let project = Project::new(parameters);
    let found = project.describe_functions(templates);
    let secrets = project.secrets.take();
    found.map_err(|Error { at, text }| secrets.hide_in(&at, &text))
}

/// The flag that gives a missing value, for a message.
fn parameter_flag(name: &str) -> String {
    quoted(&format!("--parameter {name}=VALUE"))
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
