//! `read-file/TABLE`: reads a file with the code of `import`, and writes nothing.
//!
//! The request has one line of JSON with the user's [choices](choices::Choices), and then the file.
//! The answer has a [`Verdict`], the items, and a preview of them. The page writes the items with the
//! user's key, so it writes exactly what it has shown.
//!
//! The right to write comes first. The file, its readers and its keys count against
//! `--request-memory`. The items don't, because they leave in small pieces.

mod choices;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use api::{Error, Reason};
use axum::Extension;
use axum::body::{Body, BodyDataStream};
use axum::extract::{Path, Request, State};
use environment::{Connection, Held};
use futures::StreamExt as _;
use router::{Channel, InProcess};
use serde::Serialize;
use serde_json::{Value, json};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, timeout_at};
use transfer::{Format, Schema, Upload};

use self::choices::{Choices, Columns, Decision};
use super::calls::{Answer, operate, parse};
use super::{Refusal, document};
use crate::commands::import::upload::{Checked, Findings, Plan};
use crate::failure::Failure;

/// The longest line of choices.
const MAX_CHOICES_BYTES: usize = 1 << 20;
/// For one row of CSV, the survey of its columns, a page of the sample, and pieces of the answer.
const READER_BYTES: usize = 6 << 20;
/// The answer leaves in pieces of about this size.
const PIECE_BYTES: usize = 64 << 10;
/// For the file to arrive and to be checked, and for its items to leave. Then the memory is free again.
const TIMEOUT: Duration = Duration::from_mins(3);

/// Only one file is checked at a time, so that the other cores serve requests.
static CHECKS: Semaphore = Semaphore::const_new(1);

/// What the page shows.
#[derive(Default, Serialize)]
struct Verdict {
    /// Only for CSV.
    csv: Option<Columns>,
    /// Why the file can't be imported with these choices. There are no items then.
    problem: Option<String>,
    warnings: Vec<String>,
    losses: Vec<String>,
    misfit: Option<String>,
}

impl Verdict {
    fn refusing(self, problem: String) -> Self {
        Self {
            problem: Some(problem),
            ..self
        }
    }

    fn with(mut self, findings: Findings) -> Self {
        self.warnings.extend(findings.warnings);
        Self {
            losses: findings.losses,
            misfit: findings.misfit,
            ..self
        }
    }
}

pub(super) async fn read_file(
    State(router): State<InProcess>,
    Extension(connection): Extension<Arc<Connection>>,
    Extension(channel): Extension<Channel>,
    Path(table): Path<String>,
    request: Request,
) -> Answer {
    let deadline = Instant::now() + TIMEOUT;
    let (parts, body) = request.into_parts();
    let held = router.admit_upload(&connection, &parts.headers, &table);
    let reading = async {
        let (bytes, held) = receive(body.into_data_stream(), held).await?;
        let held = Arc::new(held);
        let (verdict, checked) = check(bytes, &held, channel, table).await?;
        Ok(document(answer(&verdict, checked, held, deadline)))
    };
    let answered = timeout_at(deadline, reading).await;
    answered.unwrap_or_else(|_| Err(too_slow().into()))
}

/// `bytes` is the request's body. The file is checked unless the verdict has a problem.
async fn check(
    mut bytes: Vec<u8>,
    held: &Arc<Held>,
    channel: Channel,
    table: String,
) -> Result<(Verdict, Option<Checked>), Failure> {
    let mut start = bytes.iter().take(MAX_CHOICES_BYTES);
    let line_bytes = start.position(|it| *it == b'\n').map_or(0, |it| it + 1);
    let choices: Choices = parse(bytes.drain(..line_bytes).as_slice())?;
    let request = json!({ "TableName": table }).to_string();
    let described = operate(channel.clone(), "DescribeTable", request.into()).await?;
    let schema = Schema::of(&parse::<Value>(&described)?["Table"]);

    let name = choices.name.clone();
    let upload = in_turn(held, move |_| Upload::new(&name, bytes)).await?;
    let upload = Arc::new(upload.map_err(|error| Failure::usage(error.message))?);
    let mut verdict = Verdict::default();
    let format = if upload.is_csv() {
        let csv = choices.as_csv().map_err(Failure::usage)?;
        let file = Arc::clone(&upload);
        let given = csv.clone();
        let keys = schema.clone();
        let survey = in_turn(held, move |_| file.survey(&given, &keys)).await?;
        let Decision { columns, result } = choices::decide(survey, csv, channel, &table).await?;
        verdict.csv = Some(columns);
        match result {
            Ok(csv) => {
                verdict.warnings.clone_from(&csv.choices.remarks);
                Format::Csv(csv)
            }
            Err(problem) => return Ok((verdict.refusing(problem), None)),
        }
    } else {
        // The reader holds a whole value of JSON, and the file may be one.
        reserve(held, upload.unpacked_bytes())?;
        Format::Json
    };

    let plan = Plan {
        upload,
        format,
        table,
        schema,
    };
    match in_turn(held, |held| plan.check(|bytes| reserve(held, bytes))).await? {
        Ok((checked, findings)) => Ok((verdict.with(findings), Some(checked))),
        Err(failure) if failure.is(Reason::InvalidRequest) => {
            Ok((verdict.refusing(failure.message), None))
        }
        Err(failure) => Err(failure),
    }
}

/// After a refusal, it drops the rest of the file. Otherwise a browser would report a broken
/// connection in place of the reason.
async fn receive(
    mut pieces: BodyDataStream,
    held: Result<Held, Error>,
) -> Result<(Vec<u8>, Held), Refusal> {
    let mut kept = held.map_err(Refusal).and_then(|held| {
        reserve(&held, READER_BYTES)?;
        Ok((Vec::new(), held))
    });
    let mut received = 0;
    while let Some(piece) = pieces.next().await {
        let piece = piece.map_err(|error| Refusal(Error::invalid("body", error)))?;
        received += piece.len();
        if received > Upload::MAX_BYTES + MAX_CHOICES_BYTES {
            return kept.and(Err(Failure::usage(Upload::too_large()).into()));
        }
        kept = kept.and_then(|(mut bytes, held)| {
            reserve(&held, piece.len())?;
            bytes.extend_from_slice(&piece);
            Ok((bytes, held))
        });
    }
    kept
}

fn reserve(held: &Held, bytes: usize) -> Result<(), Failure> {
    if held.grow_large(bytes) {
        return Ok(());
    }
    Err(Failure::of(
        Reason::Overloaded,
        "the router has too little free memory for this file: try again later, raise \
         --request-memory, or use `minidynamo import`",
    ))
}

fn too_slow() -> Failure {
    let minutes = TIMEOUT.as_secs() / 60;
    Failure::usage(format!(
        "the file took more than {minutes} minutes: use `minidynamo import`"
    ))
}

/// Runs a reading on a thread of its own, after the readings of other files. The thread keeps the
/// memory, also if the client leaves.
async fn in_turn<T: Send + 'static>(
    held: &Arc<Held>,
    read: impl FnOnce(&Held) -> T + Send + 'static,
) -> Result<T, Failure> {
    let turn = CHECKS.acquire().await;
    let held = Arc::clone(held);
    let reading = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        read(&held)
    });
    let result = reading.await;
    result.map_err(|_| Failure::new("reading has failed"))
}

/// If the second reading fails, the JSON lacks its end. So the page can't take a part for the whole.
fn answer(verdict: &Verdict, checked: Option<Checked>, held: Arc<Held>, deadline: Instant) -> Body {
    let start = format!(r#"{{"verdict":{},"items":["#, json!(verdict));
    let (sender, mut receiver) = mpsc::channel(1);
    let runtime = Handle::current();
    tokio::task::spawn_blocking(move || {
        let _held = held;
        let send = |piece: String| match runtime.block_on(timeout_at(deadline, sender.send(piece)))
        {
            Ok(Ok(())) => Ok(()),
            _ => Err(too_slow()),
        };
        send(start)?;
        let mut piece = String::new();
        let mut comma = "";
        let mut preview = Vec::new();
        if let Some(checked) = checked {
            preview = checked.pass_items(|item| {
                piece.extend([comma, item]);
                comma = ",";
                if piece.len() < PIECE_BYTES {
                    return Ok(());
                }
                send(std::mem::take(&mut piece))
            })?;
        }
        send(format!(r#"{piece}],"preview":{}}}"#, json!(preview)))
    });
    let pieces = futures::stream::poll_fn(move |context| receiver.poll_recv(context));
    Body::from_stream(pieces.map(Ok::<_, Infallible>))
}
