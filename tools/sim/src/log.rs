//! Prints the logs of the simulated processes to standard error, between the lines of the trace.

use std::fmt;
use std::io::stderr;
use std::time::{SystemTime, UNIX_EPOCH};

use sim::system::EPOCH_SECONDS;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;

/// Returns an error if the filter is invalid.
pub(crate) fn valid(filter: &str) -> Result<(), String> {
    let parsed = EnvFilter::try_new(filter);
    parsed
        .map(drop)
        .map_err(|error| format!("the filter `{filter}`: {error}"))
}

/// Prints the log messages that pass the filter.
pub(crate) fn print(filter: &str) {
    let subscriber = tracing_subscriber::fmt()
        .with_env_filter(EnvFilter::new(filter))
        .with_timer(Simulated)
        .with_ansi(false)
        .with_writer(stderr);
    // This fails only if another subscriber was set before, and no other code here sets one.
    let _ = subscriber.try_init();
}

/// The simulated time, in the format of the trace.
struct Simulated;

impl FormatTime for Simulated {
    fn format_time(&self, writer: &mut Writer<'_>) -> fmt::Result {
        // On the thread of a run, the system's clocks are simulated.
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let now = now.unwrap_or_default().as_secs_f64() - EPOCH_SECONDS as f64;
        write!(writer, "{now:>12.6}")
    }
}
