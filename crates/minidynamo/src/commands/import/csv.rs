//! The flags for CSV, and the choice of its columns' types before the first write.

use client::Reason;
use serde_json::{Value, json};
use transfer::{Csv, Decimal, Encoding, Format, Input, Kind, Options, Schema, Survey};

use super::tables;
use crate::commands::Context;
use crate::commands::call::{Call, Operation};
use crate::commands::json_list::elements;
use crate::failure::Failure;
use crate::output;

/// How many of the table's items are asked for their types.
const SAMPLE_ITEMS: usize = 1000;
/// The most requests for them. A page has at most 1 MB.
const SAMPLE_PAGES: usize = 8;

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// Types of CSV columns, like price:N,zip:S. Other columns get the type that their cells and
    /// the table's items agree on
    #[arg(long, value_name = "NAME:TYPE", value_delimiter = ',', value_parser = column)]
    types: Vec<(String, Kind)>,
    /// Make strings of all CSV columns that have no type from --types, their heading or a key
    #[arg(long)]
    all_text: bool,
    /// The decimal mark of a CSV's numbers: point or comma [default: what its cells show]
    #[arg(long, value_name = "MARK", value_parser = decimal)]
    decimal: Option<Decimal>,
    /// The encoding of all CSV files without a byte order mark, like windows-1252 [default: utf-8]
    #[arg(long, value_name = "NAME", value_parser = encoding)]
    encoding: Option<&'static Encoding>,
}

impl Flags {
    pub(super) fn into_format(self, format: super::Format) -> Result<Format, Failure> {
        if format == super::Format::Csv {
            return Ok(Format::Csv(Csv {
                types: self.types,
                is_all_text: self.all_text,
                decimal: self.decimal,
                encoding: self.encoding,
                ..Csv::default()
            }));
        }
        let flags = [
            ("--types", !self.types.is_empty()),
            ("--all-text", self.all_text),
            ("--decimal", self.decimal.is_some()),
            ("--encoding", self.encoding.is_some()),
        ];
        match flags.into_iter().find(|(_, is_given)| *is_given) {
            Some((flag, _)) => Err(Failure::usage(format!("{flag} needs --format csv"))),
            None => Ok(Format::Json),
        }
    }
}

fn column(text: &str) -> Result<(String, Kind), &'static str> {
    let (name, type_name) = text.rsplit_once(':').unwrap_or((text, ""));
    Ok((name.trim().to_owned(), kind(type_name)?))
}

pub(crate) fn kind(name: &str) -> Result<Kind, &'static str> {
    Kind::from_name(&name.trim().to_ascii_uppercase())
        .ok_or("expected NAME:TYPE, with S, N, B, BOOL, NULL, L, M, SS, NS or BS")
}

pub(crate) fn decimal(text: &str) -> Result<Decimal, &'static str> {
    match text {
        "point" => Ok(Decimal::Point),
        "comma" => Ok(Decimal::Comma),
        _ => Err("expected point or comma"),
    }
}

pub(crate) fn encoding(name: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label_no_replacement(name.as_bytes())
        .ok_or("expected a name like windows-1252, iso-8859-15, macintosh or shift_jis")
}

/// Reads the files once, puts the choice into `options`, and prints it.
pub(super) async fn choose_types(
    context: &Context,
    mut input: Input,
    options: &mut Options,
) -> Result<Input, Failure> {
    let Format::Csv(csv) = &mut options.format else {
        return Ok(input);
    };
    let Some(table) = &options.table else {
        let text = "a CSV names no table: give one as the first argument";
        return Err(Failure::usage(text));
    };
    let schema = match tables::describe(&context.client, table).await {
        Err(failure) if failure.reason == Reason::TableNotFound.as_str() => {
            return Err(failure.with_advice(&format!("create the table {table} first")));
        }
        described => Schema::of(&described?),
    };
    let given = csv.clone();
    let skip = options.skip;
    let reading = tokio::task::spawn_blocking(move || {
        input.copy_pipes()?;
        let survey = input.survey(&given, &schema, skip)?;
        Ok((input, survey))
    });
    let refused =
        |error: transfer::Error| Failure::usage(error.message).with_advice("nothing was written");
    let read = reading.await;
    let read = read.map_err(|_| Failure::new("reading has failed"))?;
    let (input, mut survey) = read.map_err(refused)?;
    let scan = |request: Value| {
        let call = Call::new(&context.client, Operation::Scan, &request);
        call.waiting_out(&context.throttle).into_future()
    };
    let advice = "to import without a look at the table's items, name all columns in --types, or \
                  add --all-text";
    let sampled = add_sample(&mut survey, table, scan).await;
    sampled.map_err(|failure| failure.with_advice(advice))?;
    csv.choices = survey.choose(csv).map_err(refused)?;
    for remark in csv.choices.remarks.iter().chain(&csv.choices.summary) {
        output::remark(remark);
    }
    Ok(input)
}

/// Shows the survey some of the table's items, if it needs them. `scan` sends a request of `Scan`.
pub(crate) async fn add_sample<F: Future<Output = Result<Value, Failure>>>(
    survey: &mut Survey,
    table: &str,
    scan: impl Fn(Value) -> F,
) -> Result<(), Failure> {
    if !survey.needs_sample() {
        return Ok(());
    }
    let mut request = json!({ "TableName": table, "ConsistentRead": true });
    let mut wanted = SAMPLE_ITEMS;
    for _ in 0..SAMPLE_PAGES {
        request["Limit"] = wanted.into();
        let mut page = scan(request.clone()).await?;
        let items = elements(&page["Items"]).as_slice();
        survey.add_sample(items);
        wanted = wanted.saturating_sub(items.len());
        request["ExclusiveStartKey"] = page["LastEvaluatedKey"].take();
        if wanted == 0 || request["ExclusiveStartKey"].is_null() {
            break;
        }
    }
    Ok(())
}
