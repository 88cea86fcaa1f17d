//! `update-table NAME [--stream VIEW] [--ttl ATTRIBUTE] [--add-index NAME --key NAME:TYPE] …`

mod plan;

use std::io::{self, IsTerminal as _};
use std::time::Duration;

use api::v1::KeyAttribute;
use clap::builder::NonEmptyStringValueParser;
use serde_json::{Value, json};

use super::Context;
use super::call::Call;
use super::confirm::{Loss, Question};
use super::create_table::key_attribute;
use super::describe_table::read_definition;
use super::left_out::LeftOut;
use super::writer::next::NextCommand;
use crate::failure::Failure;
use crate::output;
use crate::output::units::count;

/// Interval between checks of an index that is being filled.
const POLL: Duration = Duration::from_millis(250);

const EXAMPLES: &str = "\
Examples:
  minidynamo update-table orders --stream new-and-old-images
  minidynamo update-table orders --ttl expires --deletion-protection on
  minidynamo update-table orders --add-index by-day --key day:S --sort-key total:N
  minidynamo update-table orders --delete-index by-day
  minidynamo update-table orders --tag team=shop --untag owner

A setting that the table already has is no error. The changes are made one by one. If one fails, the \
error names those that were made.";

#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Name of the table
    pub name: String,
    /// Turn the stream on, with these contents of a record, or off
    #[arg(long, value_name = "VIEW", ignore_case = true)]
    stream: Option<View>,
    /// Delete each item after the time in this attribute, in seconds since 1970
    #[arg(long, value_name = "ATTRIBUTE", value_parser = NonEmptyStringValueParser::new())]
    ttl: Option<String>,
    /// Turn TTL off
    #[arg(long, conflicts_with = "ttl")]
    no_ttl: bool,
    /// Whether the cluster refuses to delete the table
    #[arg(long, value_name = "STATE")]
    deletion_protection: Option<Switch>,
    #[command(flatten)]
    index: NewIndex,
    /// Delete this global or vector index
    #[arg(long, value_name = "INDEX", conflicts_with = "add_index")]
    delete_index: Option<String>,
    /// Set a tag. May be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = tag)]
    tag: Vec<(String, String)>,
    /// Remove a tag. May be repeated
    #[arg(long, value_name = "KEY")]
    untag: Vec<String>,
    /// Don't ask before deleting an index or ending a stream. The command only asks on a terminal
    #[arg(long, short)]
    yes: bool,
}

#[derive(Debug, clap::Args)]
struct NewIndex {
    /// Add a global index, wait until it is filled, and count the items whose values don't fit it
    #[arg(long, value_name = "INDEX", requires = "key")]
    add_index: Option<String>,
    /// The partition key of the new index. TYPE is S, N or B. Repeat it for several attributes
    #[arg(long, value_name = "NAME:TYPE", value_parser = key_attribute, requires = "add_index")]
    key: Vec<KeyAttribute>,
    /// The sort key of the new index. Repeat it for several attributes
    #[arg(long, value_name = "NAME:TYPE", value_parser = key_attribute, requires = "add_index")]
    sort_key: Vec<KeyAttribute>,
    /// The new index holds only the keys [default: all attributes]
    #[arg(long, requires = "add_index")]
    keys_only: bool,
    /// The new index holds the keys and these attributes, with commas
    #[arg(
        long,
        value_name = "NAMES",
        value_delimiter = ',',
        requires = "add_index",
        conflicts_with = "keys_only"
    )]
    include: Vec<String>,
    /// Don't wait until the new index is filled
    #[arg(long, requires = "add_index")]
    no_wait: bool,
}

/// The aliases are the names in DynamoDB's protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum View {
    #[value(alias = "NEW_AND_OLD_IMAGES")]
    NewAndOldImages,
    #[value(alias = "NEW_IMAGE")]
    NewImage,
    #[value(alias = "OLD_IMAGE")]
    OldImage,
    #[value(alias = "KEYS_ONLY")]
    KeysOnly,
    Off,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Switch {
    On,
    Off,
}

fn tag(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

impl Args {
    fn asks_for_nothing(&self) -> bool {
        self.stream.is_none()
            && self.ttl.is_none()
            && !self.no_ttl
            && self.deletion_protection.is_none()
            && self.index.add_index.is_none()
            && self.delete_index.is_none()
            && self.tag.is_empty()
            && self.untag.is_empty()
    }
}

/// Makes the changes, and prints the table's new definition.
pub async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    if args.asks_for_nothing() {
        return Err(Failure::usage(
            "nothing to change: give an option such as --stream, see `minidynamo update-table --help`",
        ));
    }
    let steps = plan::steps(args, &read_definition(&context.client, &args.name).await?)?;
    for question in steps.iter().filter_map(|step| step.question.as_ref()) {
        Question::new(Loss::Named, question, "nothing was changed").confirm(args.yes)?;
    }
    let mut done = Vec::new();
    for step in &steps {
        match Call::admin(context, step.operation, &step.request)
            .send()
            .await
        {
            Ok(_) => done.push(step.flag),
            Err(failure) if done.is_empty() => return Err(failure),
            Err(failure) => {
                let (failed, done) = (step.flag, done.join(", "));
                return Err(
                    failure.with_advice(&format!("{failed} failed, after {done} took effect"))
                );
            }
        }
    }
    let definition = final_definition(args, context).await;
    let definition = definition.map_err(|it| it.with_advice("the changes were made"))?;
    let mut document = json!({ "table": args.name, "definition": definition });
    if let Some(index) = &args.index.add_index {
        let left_out = report_left_out(args, index, &definition["Table"], context).await;
        document["left_out"] = json!(left_out);
    }
    output::print(&if context.json() {
        document.to_string()
    } else {
        output::definition::text(&definition)
    })
}

/// Says how many items the new index has left out. Returns `None` if it has not counted them.
async fn report_left_out(
    args: &Args,
    index: &str,
    table: &Value,
    context: &Context,
) -> Option<u64> {
    let counted = if args.index.no_wait {
        Err("--no-wait does not count them".to_owned())
    } else {
        let counted = async { LeftOut::of(table, index)?.count(context).await }.await;
        counted.map_err(|it| format!("their count has failed ({})", it.message))
    };
    let list = NextCommand::of_left_out(&args.name, index, context);
    let remark = match &counted {
        Ok(0) => return Some(0),
        Ok(items) => format!(
            "index {index} has left out {} whose key is empty, too long or of another type: {list} lists them",
            count(*items, "item")
        ),
        Err(why) => format!(
            "index {index} leaves out items whose values don't fit its key, and {why}: {list} lists them"
        ),
    };
    output::remark_in(context.format, &remark);
    counted.ok()
}

/// The table's definition, once a new index is filled.
async fn final_definition(args: &Args, context: &Context) -> Result<Value, Failure> {
    let awaited = args
        .index
        .add_index
        .as_ref()
        .filter(|_| !args.index.no_wait);
    let mut must_explain = io::stderr().is_terminal();
    loop {
        let definition = read_definition(&context.client, &args.name).await?;
        let Some(name) = awaited else {
            return Ok(definition);
        };
        let index = plan::find_index(&definition["Table"], plan::GLOBAL, name);
        if index.is_none_or(|index| index["IndexStatus"] != "CREATING") {
            return Ok(definition);
        }
        if std::mem::take(&mut must_explain) {
            output::remark(&format!(
                "waiting until index {name} is filled; Ctrl-C ends only the wait"
            ));
        }
        tokio::time::sleep(POLL).await;
    }
}
