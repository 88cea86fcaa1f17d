//! `sql [STATEMENT] [--file PATH]`

pub(crate) mod advice;
mod cost;
mod mistake;
mod prompt;
mod split;

use std::fs::File;
use std::io::{self, BufRead, BufReader, IsTerminal as _, Read as _};
use std::path::PathBuf;
use std::time::Duration;

use dynamodb::partiql;
use serde_json::{Value, json};
use tokio::sync::OnceCell;

use self::cost::Counts;
use self::mistake::Mistake;
use self::split::{Splitter, Statement};
use super::Context;
use super::attributes::parameter;
use super::call::{Call, Operation, parse};
use super::pages::Page;
use crate::failure::Failure;
use crate::output;
use crate::output::items::{Rows, Screen};

const EXAMPLES: &str = "\
Examples:
  minidynamo sql \"SELECT * FROM people WHERE id = 'ada'\"
  minidynamo sql 'DELETE FROM people WHERE id = ?' --parameter '{\"S\":\"ada\"}'
  minidynamo sql --file changes.sql
  minidynamo sql

Semicolons separate statements, and the first error ends the command. Without a statement or a file, it \
reads standard input. A terminal gets a prompt with history, where Tab completes the names of tables. \
After a SELECT, a terminal shows how many items it has read, and names an index that avoids a scan. \
With --output json, each line has one item in DynamoDB's JSON.";

/// The longest statement or line that is read, in bytes. The router has a lower limit.
const MAX_BYTES: usize = 1 << 20;
/// A printed table ends after this many bytes of items, and a new one begins.
const TABLE_BYTES: usize = 1 << 20;
/// How long a result waits for its table's description, which only orders columns and gives advice.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// A statement in PartiQL, or several
    pub statement: Option<String>,
    /// Read the statements from this file
    #[arg(long, value_name = "PATH", conflicts_with = "statement")]
    pub file: Option<PathBuf>,
    /// The value for the statement's next `?`, in DynamoDB's JSON
    #[arg(long = "parameter", value_name = "JSON", requires = "statement", value_parser = parameter)]
    pub parameters: Vec<Value>,
    /// Include every write that was acknowledged before. Otherwise the items may be slightly old
    #[arg(long)]
    pub consistent: bool,
    /// Show whole values, even if lines are wider than the terminal
    #[arg(long)]
    pub wide: bool,
}

/// Runs the statements, and prints the items that they return.
pub async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    if let Some(text) = &args.statement {
        return run_text(text, args, context).await;
    }
    if let Some(path) = &args.file {
        let name = path.display().to_string();
        let text = File::open(path).and_then(texts::decode);
        let text = text.map_err(|error| unreadable(&name, &error))?;
        return run_script(BufReader::new(text), Some(&name), args, context).await;
    }
    if io::stdin().is_terminal() {
        return prompt::run(args, context).await;
    }
    let name = "standard input";
    let text = texts::decode(io::stdin().lock()).map_err(|error| unreadable(name, &error))?;
    run_script(BufReader::new(text), Some(name), args, context).await
}

fn unreadable(name: &str, error: &io::Error) -> Failure {
    Failure::usage(format!("can't read {name}: {error}"))
}

/// Runs what was typed. An error names a line only if there are several statements.
async fn run_text(text: &str, args: &Args, context: &Context) -> Result<(), Failure> {
    let mut splitter = Splitter::default();
    let count = splitter.add(text).len() + usize::from(splitter.finish().is_some());
    let name = (count > 1).then_some("the input");
    run_script(text.as_bytes(), name, args, context).await
}

/// Runs each statement as soon as it is complete. `name` is the source's name in errors.
async fn run_script(
    mut source: impl BufRead,
    name: Option<&str>,
    args: &Args,
    context: &Context,
) -> Result<(), Failure> {
    let (mut splitter, mut done) = (Splitter::default(), 0_u64);
    let located = |failure: Failure, line: u64, done: u64| match name {
        Some(name) => failure.with_advice(&format!(
            "at line {line} of {name}; statements done: {done}"
        )),
        None => failure,
    };
    loop {
        let line = read_line(&mut source, splitter.pending_bytes());
        let line = line.map_err(|failure| located(failure, splitter.line(), done))?;
        let statements = if line.is_empty() {
            splitter.finish().into_iter().collect()
        } else {
            splitter.add(&line)
        };
        for statement in statements {
            if let Err(mut mistake) = execute(&statement, args, context).await {
                mistake.failure = located(mistake.failure, statement.line, done);
                return Err(mistake.explain(&statement.text, context.json()));
            }
            done += 1;
        }
        if line.is_empty() {
            return Ok(());
        }
    }
}

/// Empty at the end. `pending` is the length of the statement that the line continues.
fn read_line(source: &mut impl BufRead, pending: usize) -> Result<String, Failure> {
    let mut line = Vec::new();
    let read = source
        .take(MAX_BYTES as u64 + 1)
        .read_until(b'\n', &mut line);
    read.map_err(|error| unreadable("the statements", &error))?;
    if pending + line.len() > MAX_BYTES {
        return Err(Failure::usage("a statement or a line is longer than 1 MiB"));
    }
    String::from_utf8(line).map_err(|_| Failure::usage("the text is not UTF-8: save it as that"))
}

/// Follows all pages. The items before a failed page are printed.
async fn execute(statement: &Statement, args: &Args, context: &Context) -> Result<(), Mistake> {
    advice::check(&statement.text)?;
    let mut request = json!({ "Statement": statement.text });
    if !args.parameters.is_empty() {
        request["Parameters"] = args.parameters.clone().into();
    }
    let is_select = statement.is_select();
    if args.consistent && is_select {
        request["ConsistentRead"] = true.into();
    }
    let has_summary = !context.json() && io::stderr().is_terminal();
    if has_summary && is_select {
        request["ReturnScannedCount"] = true.into();
    }
    let mut rows = Rows::default();
    let mut bytes = 0;
    let mut counts = Counts::new();
    let description = OnceCell::new();
    let describe_once = || description.get_or_init(|| describe(statement, context));
    let mut screen = screen(args, context);
    if let Some(screen) = &mut screen
        && let Some(description) = describe_once().await
    {
        screen.keys = key_names(description);
    }
    let mut print = |rows: &mut Rows| match &mut screen {
        Some(screen) => output::print(&rows.take_fitted(screen)),
        None => output::print(&rows.take_table()),
    };
    let ended = loop {
        let call = Call::new(&context.client, Operation::ExecuteStatement, &request);
        let call = call.waiting_out(&context.throttle);
        let response = match call.send().await {
            Ok(response) => response,
            Err(failure) => break Err(Mistake::new(failure, &statement.text)),
        };
        let page: Page = parse(&response)?;
        counts.add(&page);
        if context.json() {
            let lines = page.items.iter().flat_map(|item| [item.get(), "\n"]);
            output::print(&lines.collect::<String>())?;
        } else {
            for item in page.trees() {
                rows.add(&item?);
            }
            bytes += response.len();
            if bytes >= TABLE_BYTES {
                bytes = 0;
                print(&mut rows)?;
            }
        }
        match page.next_token {
            Some(token) => request["NextToken"] = token.into(),
            None => break Ok(()),
        }
    };
    print(&mut rows)?;
    ended?;
    if !has_summary {
        return Ok(());
    }
    output::remark(&if is_select {
        counts.line()
    } else {
        "done".to_owned()
    });
    if !counts.are_equal()
        && let Some(description) = describe_once().await
        && let Some(advice) = cost::index_advice(&request, description)
    {
        output::remark(&format!("hint: {advice}"));
    }
    if screen.is_some_and(|screen| screen.has_cut) {
        output::remark(
            "hint: values are cut at `…`: --wide, or `wide` at the prompt, shows them whole",
        );
    }
    Ok(())
}

/// `None` unless the items go to a terminal as text.
fn screen(args: &Args, context: &Context) -> Option<Screen> {
    let width = output::fit::width_of(io::stdout()).filter(|_| !context.json())?;
    Some(Screen {
        width,
        is_wide: args.wide,
        ..Screen::default()
    })
}

/// The description of the table of a `SELECT`. `None` also if the key may not ask for it.
async fn describe(statement: &Statement, context: &Context) -> Option<Value> {
    let table = partiql::advice::table(&statement.text).filter(|_| statement.is_select())?;
    let client = context.client.with_timeout(DESCRIBE_TIMEOUT);
    let request = json!({ "TableName": table });
    let call = Call::new(&client, Operation::DescribeTable, &request);
    let mut response = call.await.ok()?;
    response.get_mut("Table").map(Value::take)
}

fn key_names(table: &Value) -> Vec<String> {
    let keys = transfer::Schema::of(table).keys;
    keys.into_iter().map(|(name, _)| name).collect()
}
