//! `changes TABLE --from TIME --until TIME`
//!
//! A job in the cluster finds the changed items. The command waits for it, prints its pages, and
//! ends it. Any router serves any page, and only whole pages are printed. So a repeated call prints
//! no line twice.

mod job;
pub(super) mod line;

use std::io::{self, Write as _};
use std::pin::pin;
use std::time::Duration;

use dynamodb::partiql::Filter;
use indicatif::ProgressBar;
use serde_json::{Value, json};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;
use tokio::time::timeout;

use self::job::Job;
use self::line::{Counts, Line};
use super::{Context, repeat};
use crate::failure::Failure;
use crate::{moment, output};

/// How long the command tries to end its job. The lease ends it anyway.
const END_TIMEOUT: Duration = Duration::from_secs(5);

const EXAMPLES: &str = "\
Examples:
  minidynamo changes orders --from '2026-03-01 14:30 UTC' --until '2026-03-01 14:40 UTC' >bad.jsonl
  minidynamo changes orders --from '10m ago' --until now --where \"price = 0\"

It prints a line of JSON for each item that differs between the two times, with its old and its new \
image. The table needs point-in-time recovery. `minidynamo undo` takes these lines.";

#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Name of the table
    table: String,
    /// Start of the period, like '2026-03-01 14:30 UTC' or '10m ago'
    #[arg(long, value_name = "TIME")]
    from: String,
    /// End of the period: such a time, or now
    #[arg(long, value_name = "TIME")]
    until: String,
    /// Keep the items whose old or new image matches this PartiQL condition
    #[arg(long = "where", value_name = "CONDITION")]
    condition: Option<String>,
}

impl Args {
    /// The request for `BeginChanges`.
    fn request(&self, now: u64) -> Result<Value, Failure> {
        let is_now = |text: &str| text.trim().eq_ignore_ascii_case("now");
        let time = |flag: &str, text: &str| {
            if is_now(text) {
                return Ok(now);
            }
            moment::parse(text, now).map_err(|problem| Failure::usage(format!("{flag}: {problem}")))
        };
        let from = time("--from", &self.from)?;
        let until = time("--until", &self.until)?;
        if from >= until {
            return Err(Failure::usage("--until must be later than --from"));
        }
        Ok(json!({
            "TableName": self.table,
            "FromTime": from as f64 / 1000.0,
            // The cluster's clock says when "now" is.
            "ToTime": (!is_now(&self.until)).then_some(until as f64 / 1000.0),
            "ClientToken": format!("{:032x}", rand::random::<u128>()),
        }))
    }
}

/// Prints the lines, and their times and counts on standard error.
pub async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    let request = args.request(moment::now())?;
    let filter = args.condition.as_deref().map(line::filter).transpose()?;
    let mut interrupted = pin!(interruption()?);
    let mut beginning = pin!(Job::begin(context, &args.table, &request));
    let job = tokio::select! {
        job = &mut beginning => job?,
        failure = &mut interrupted => {
            // Only the response names the job.
            let _ = timeout(END_TIMEOUT, async { beginning.await?.end().await }).await;
            return Err(failure);
        }
    };
    let printed = tokio::select! {
        printed = print_all(&job, filter.as_ref()) => printed,
        failure = interrupted => Err(failure),
        never = job.keep_lease() => match never {},
    };
    let _ = timeout(END_TIMEOUT, job.end()).await;
    let Some(counts) = printed.map_err(|it| it.with_advice("the output is incomplete"))? else {
        return Ok(());
    };
    let table = &args.table;
    let from = moment::format(job.from_millis);
    let until = moment::format(job.until_millis);
    output::remark(&if context.json() {
        json!({ "table": table, "from": from, "until": until, "changes": counts }).to_string()
    } else {
        format!("table {table} from {from} until {until}: {counts}")
    });
    Ok(())
}

/// Catches Ctrl-C and SIGTERM from now on. The future waits for one of them.
pub(super) fn interruption() -> Result<impl Future<Output = Failure>, Failure> {
    let catch =
        |kind| signal(kind).map_err(|error| Failure::new(format!("can't handle signals: {error}")));
    let mut interrupt = catch(SignalKind::interrupt())?;
    let mut terminate = catch(SignalKind::terminate())?;
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        Failure::new("interrupted")
    })
}

/// Returns `None` if the reader has closed the pipe.
async fn print_all(job: &Job<'_>, filter: Option<&Filter>) -> Result<Option<Counts>, Failure> {
    job.wait_until_ready().await?;
    let bar = progress_bar();
    let mut counts = Counts::default();
    let mut token = None;
    loop {
        let page = job.page(token.as_deref()).await?;
        let mut text = String::new();
        for change in &page.changes {
            let line: Line<'_> = repeat::parse(change.get().as_bytes())?;
            if filter.map_or(Ok(true), |it| line.matches(it))? {
                counts.add(line.kind());
                text.extend([change.get(), "\n"]);
            }
        }
        match print(text).await {
            Ok(()) => bar.set_message(counts.to_string()),
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(None),
            Err(error) => {
                return Err(Failure::new(format!(
                    "can't write to standard output: {error}"
                )));
            }
        }
        token = page.next_token;
        if token.is_none() {
            return Ok(Some(counts));
        }
    }
}

/// It is hidden unless the lines go to a file, because it would mix with them on the screen.
fn progress_bar() -> ProgressBar {
    if std::fs::metadata("/dev/stdout").is_ok_and(|it| it.is_file()) {
        ProgressBar::new_spinner()
    } else {
        ProgressBar::hidden()
    }
}

/// Writes on another thread, so that a slow reader holds up neither the lease nor Ctrl-C. The
/// runtime would wait for a thread of its own before the process ends.
async fn print(text: String) -> io::Result<()> {
    let (sender, written) = oneshot::channel();
    std::thread::Builder::new().spawn(move || {
        let mut out = io::stdout().lock();
        let shown = output::terminal::safe_for(&out, text.as_bytes(), &[]);
        let _ = sender.send(out.write_all(&shown).and_then(|()| out.flush()));
    })?;
    written.await.map_err(io::Error::other)?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_needs_two_clear_times_in_order() {
        let request = |from: &str, until: &str| {
            let args = Args {
                table: "orders".into(),
                from: from.into(),
                until: until.into(),
                condition: None,
            };
            args.request(100_500)
        };
        assert_eq!(request("1m ago", "now").unwrap()["FromTime"], 40.5);
        assert!(request("1m ago", "now").unwrap()["ToTime"].is_null());
        for (from, until, problem) in [
            ("now", "1m ago", "must be later"),
            ("1m ago", "1m ago", "must be later"),
            ("2026-03-01 14:30", "now", "--from: the time needs a zone"),
            ("1m ago", "soon", "--until: expected a time"),
        ] {
            let message = request(from, until).unwrap_err().message;
            assert!(message.contains(problem), "{message}");
        }
    }
}
