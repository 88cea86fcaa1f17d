//! The functions that triggers may call.

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ::triggers::function_name;
use router::Functions;
use serde::{Deserialize, Serialize};

use crate::duration;
use crate::failure::Failure;
use crate::functions::timeouts::{self, Timeouts};
use crate::functions::{DEFAULT_TIMEOUT, HttpFunctions, Target, read_header};

/// Lambda's limit. A trigger waits for the time-out after its router has died.
const MAX_TIMEOUT: Duration = Duration::from_mins(15);
/// Added to a template's time-out, so that the function's runtime can start, and can report its own.
const MARGIN: Duration = Duration::from_secs(5);
const NAME_RULE: &str = "NAME has 1 to 255 letters, digits, `-` and `_`";

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, clap::Args)]
#[group(id = "trigger_settings")]
#[serde(deny_unknown_fields, default)]
pub struct Settings {
    /// A function for triggers, which gets events by POST. May be repeated. Commas separate
    /// functions: write %2C in a URL
    #[arg(
        long,
        value_name = "NAME=URL",
        value_delimiter = ',',
        env = "MINIDYNAMO_FUNCTION",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub function: Option<Vec<String>>,
    /// A server with Lambda's Invoke for all other functions, such as `sam local start-lambda`
    #[arg(
        long,
        value_name = "URL",
        env = "MINIDYNAMO_LAMBDA_ENDPOINT",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lambda_endpoint: Option<String>,
    /// How long a call of a function may take, up to 15m [default: 30s. In `dev` and `local`, the
    /// seed's template can raise it, and --lambda-endpoint has 15m]
    #[arg(long, value_name = "DURATION", env = "MINIDYNAMO_FUNCTION_TIMEOUT", hide_env = true,
        value_parser = duration::parse_positive)]
    #[serde(with = "duration::text", skip_serializing_if = "Option::is_none")]
    pub function_timeout: Option<Duration>,
}

/// The sections `[functions.NAME]` of the file, by name.
pub type Sections = BTreeMap<String, Function>;

/// The settings of one function. config/minidynamo.sample.toml explains them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Function {
    pub url: Option<String>,
    pub tables: Vec<String>,
    #[serde(
        with = "crate::duration::text",
        skip_serializing_if = "Option::is_none"
    )]
    pub timeout: Option<Duration>,
    pub max_calls: Option<NonZeroU16>,
    pub header_file: Option<PathBuf>,
    pub ca_file: Option<PathBuf>,
}

impl Settings {
    /// Checks the settings. `None`: no function has an address.
    pub(crate) fn open(&self, sections: Sections) -> Result<Option<Arc<dyn Functions>>, Failure> {
        self.open_with(sections, None, None)
    }

    /// The same for `dev` and `local`, whose functions run in a developer's tools.
    pub(crate) fn open_for_development(
        &self,
        sections: Sections,
        seed: &[PathBuf],
        parameters: &[String],
        has_zookeeper: bool,
    ) -> Result<Option<Arc<dyn Functions>>, Failure> {
        let timeouts = if self.function.is_some() || !sections.is_empty() || has_zookeeper {
            timeouts::of_seed(seed, parameters)
        } else {
            Timeouts::new()
        };
        // SAM and serverless-offline enforce time-outs themselves, and may first build an image. But
        // with ZooKeeper, the start after a kill waits for the time-out.
        let at_endpoint = if has_zookeeper {
            timeouts.values().max().map(with_margin)
        } else {
            Some(MAX_TIMEOUT)
        };
        self.open_with(sections, Some(&timeouts), at_endpoint)
    }

    /// Only `dev` and `local` have `of_templates`.
    fn open_with(
        &self,
        mut sections: Sections,
        of_templates: Option<&Timeouts>,
        at_endpoint: Option<Duration>,
    ) -> Result<Option<Arc<dyn Functions>>, Failure> {
        if self.function_timeout > Some(MAX_TIMEOUT) {
            return Err(Failure::usage("--function-timeout must be at most 15m"));
        }
        let mut urls = BTreeMap::new();
        for entry in self.function.iter().flatten() {
            let pair = entry
                .split_once('=')
                .filter(|it| function_name(it.0).is_some());
            let (name, url) = pair.ok_or_else(|| {
                Failure::usage(format!("--function: expected NAME=URL, where {NAME_RULE}"))
            })?;
            if urls.insert(name, url).is_some() {
                return Err(Failure::usage(format!("--function: {name} is given twice")));
            }
            sections.entry(name.to_owned()).or_default().url = Some(url.to_owned());
        }
        let may_be_sam = of_templates.is_some();
        let at_endpoint = self.function_timeout.or(at_endpoint);
        let endpoint = self.lambda_endpoint.as_deref();
        let mut endpoint = endpoint
            .map(|url| Target::new(url, at_endpoint, None))
            .transpose()
            .map_err(|why| Failure::usage(format!("--lambda-endpoint: {why}")))?;
        if let Some(endpoint) = &mut endpoint {
            endpoint.may_be_sam = may_be_sam;
        }
        let mut named = BTreeMap::new();
        for (id, mut function) in sections {
            let refuse = |why: String| Failure::usage(format!("function {id}: {why}"));
            let name = function_name(&id)
                .ok_or_else(|| refuse(format!("expected [functions.NAME], where {NAME_RULE}")))?;
            let default = if function.url.is_some() {
                let allowed = of_templates.and_then(|it| it.get(&name));
                self.function_timeout.or(allowed.map(with_margin))
            } else {
                at_endpoint
            };
            function.timeout = function.timeout.or(default);
            let target = function.open(&id, endpoint.as_ref()).map_err(refuse)?;
            if named.insert(name, target).is_some() {
                return Err(refuse(
                    "its shortened name is given too: use only the whole id".to_owned(),
                ));
            }
        }
        if named.is_empty() && endpoint.is_none() {
            return Ok(None);
        }
        Ok(Some(Arc::new(HttpFunctions { named, endpoint })))
    }

    /// These settings and the sections, in the format of the file.
    pub(crate) fn print(&self, sections: &Sections) -> Result<String, Failure> {
        let mut all = vec![super::section("triggers", self)?];
        for (name, function) in sections {
            all.push(super::section(&format!("functions.{name}"), function)?);
        }
        Ok(all.join("\n"))
    }
}

/// The time-out for a function to which its template gives this much time.
fn with_margin(allowed: &Duration) -> Duration {
    allowed
        .saturating_add(MARGIN)
        .clamp(DEFAULT_TIMEOUT, MAX_TIMEOUT)
}

impl Function {
    fn open(self, name: &str, endpoint: Option<&Target>) -> Result<Target, String> {
        if self.timeout > Some(MAX_TIMEOUT) {
            return Err("`timeout` must be at most 15m".to_owned());
        }
        self.header_file.as_deref().map(read_header).transpose()?;
        let may_be_sam = self.url.is_none() && endpoint.is_some_and(|it| it.may_be_sam);
        let url = self.url.or_else(|| Some(endpoint?.url_of(name).into()));
        let url = url.ok_or("it has no address: give `url`, --function or --lambda-endpoint")?;
        let mut target = Target::new(&url, self.timeout, self.ca_file.as_deref())?;
        target.may_be_sam = may_be_sam;
        target.max_calls = self.max_calls.map(|it| it.get().into());
        (target.header_file, target.tables) = (self.header_file, self.tables);
        Ok(target)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::file::File;

    fn open(text: &str) -> Result<Option<Arc<dyn Functions>>, Failure> {
        let file: File = toml::from_str(text).unwrap();
        file.triggers.open(file.functions)
    }

    #[test]
    fn a_function_gets_its_address_from_a_flag_its_section_or_the_endpoint() {
        let text = r#"
            triggers.function = ["a=http://localhost/flag"]
            triggers.lambda_endpoint = "http://localhost/base/"
            functions.a = { url = "http://localhost/file", max_calls = 3 }
            functions.b = { timeout = "2s", tables = ["shop-*"] }
        "#;
        let file: File = toml::from_str(text).unwrap();
        let printed = file.triggers.print(&file.functions).unwrap();
        assert_eq!(toml::from_str::<File>(&printed).unwrap(), file);
        let functions = open(text).unwrap().unwrap();
        for (name, path, limits) in [
            ("a", "flag", (3, 30, 0)),
            ("b", "base/2015-03-31/functions/b/invocations", (16, 2, 1)),
            (
                "function",
                "base/2015-03-31/functions/function/invocations",
                (1, 30, 0),
            ),
        ] {
            let it = functions.find(name).unwrap();
            assert_eq!(it.target, format!("http://localhost/{path}"));
            assert_eq!(
                (it.max_calls, it.timeout.as_secs(), it.tables.len()),
                limits
            );
        }
        assert_eq!(functions.find("../other"), None);
    }

    #[test]
    fn in_development_a_time_out_is_the_given_one_the_templates_or_the_longest() {
        let seed = tempfile::NamedTempFile::new().unwrap();
        let function = |id, timeout| {
            format!(
                "  {id}:
    Type: AWS::Serverless::Function
    Properties:
      Timeout: {timeout}
      Events:
        New:
          Type: DynamoDB
          Properties: {{Stream: 'arn:aws:dynamodb:r:0:table/any/stream/1'}}\n"
            )
        };
        let (slow, quick) = (function("Slow", "!Ref Limit"), function("Quick", "3"));
        let start = "Parameters:\n  Limit: {Type: Number}\nResources:\n";
        std::fs::write(&seed, format!("{start}{slow}{quick}")).unwrap();
        let common = "
            triggers.function = ['Slow=http://localhost/a', 'Quick=http://localhost/b']
            triggers.lambda_endpoint = 'http://localhost'
            functions.Limited.max_calls = 1
        ";
        for (more, has_zookeeper, expected) in [
            ("", false, [125, 30, 900, 900]),
            ("", true, [125, 30, 125, 125]),
            ("triggers.function_timeout = '7s'", false, [7; 4]),
            ("functions.Slow.timeout = '2s'", false, [2, 30, 900, 900]),
        ] {
            let file: File = toml::from_str(&format!("{common}{more}")).unwrap();
            let (seed, parameters) = ([seed.path().to_owned()], ["Limit=120".to_owned()]);
            let functions = file.triggers.open_for_development(
                file.functions,
                &seed,
                &parameters,
                has_zookeeper,
            );
            let functions = functions.unwrap().unwrap();
            let seconds = |name| functions.find(name).unwrap().timeout.as_secs();
            assert_eq!(["Slow", "Quick", "Limited", "Other"].map(seconds), expected);
        }
    }

    #[test]
    fn mistakes_are_named_without_the_url() {
        for (text, said) in [
            ("triggers.function = ['http://h/?code=hush']", "NAME=URL"),
            ("triggers.function = ['a=hush:80']", "http://"),
            ("triggers.function = ['a=http://h', 'a=http://h']", "twice"),
            ("triggers.lambda_endpoint = 'http://me:hush@h'", "password"),
            ("functions.'a/b'.url = 'http://h'", "1 to 255"),
            ("functions.a.timeout = '1s'", "no address"),
            ("functions.a.timeout = '16m'", "at most"),
            ("triggers.function_timeout = '16m'", "at most"),
            ("functions.a.header_file = '/dev/null'", "one line"),
            (
                "functions.a = {url = 'https://h', ca_file = '/dev/null'}",
                "PEM",
            ),
        ] {
            let message = open(text).err().unwrap().message;
            assert!(
                message.contains(said) && !message.contains("hush"),
                "{message}"
            );
        }
    }
}
