//! Logs to standard error through the [writer](super::log_writer).

use std::io::IsTerminal;

use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

use super::log_writer::LogWriter;
use crate::config::log::{Format, Settings};
use crate::failure::Failure;

/// The filter for the log level `info`. What these libraries log in addition is only useful to
/// their developers. `minidynamo` itself logs when ZooKeeper can't be reached, and `status` says
/// when the backup store fails. The state store logs a bad block once, with its file.
const QUIET_LIBRARIES: &str =
    "info,lsm_tree=warn,lsm_tree::table::block=off,object_store=warn,zookeeper_client=error";

fn filter(level: &str) -> Result<EnvFilter, Failure> {
    let directives = match level {
        "info" => QUIET_LIBRARIES,
        "warn" => "warn,zookeeper_client=error",
        other => other,
    };
    // The filter would take a misspelt level for the name of a module, and log nothing else.
    let mut words = directives.split(',').filter(|word| !word.contains('='));
    let misspelt = words.any(|word| word.parse::<LevelFilter>().is_err());
    let filter = EnvFilter::try_new(directives).ok();
    filter.filter(|_| !misspelt).ok_or_else(|| {
        Failure::usage(format!(
            "`{level}` is not a log level: expected error, warn, info, debug, trace, or a filter like \
             info,datanode=debug"
        ))
    })
}

/// The filter that these settings ask for.
pub(super) fn filter_of(settings: &Settings) -> Result<EnvFilter, Failure> {
    filter(settings.level.as_deref().unwrap_or("info"))
}

/// Starts logging. It can't be stopped.
pub(super) fn start(settings: &Settings) -> Result<(), Failure> {
    let filter = filter_of(settings)?;
    let allows_colours = std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    let colours = std::io::stderr().is_terminal() && allows_colours;
    let log = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(LogWriter::of_process)
        // `tracing` would print its own errors to standard error, and panic if that fails.
        .log_internal_errors(false)
        .with_ansi(colours);
    let started = match settings.format {
        Some(Format::Json) => log.json().flatten_event(true).try_init(),
        _ => log.try_init(),
    };
    started.map_err(|error| Failure::new(format!("can't start logging: {error}")))?;
    // The default panic hook writes to standard error directly, which may block forever.
    std::panic::set_hook(Box::new(|panic| tracing::error!("a bug: {panic}")));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misspelt_level_is_refused() {
        for (level, is_level) in [
            ("info", true),
            ("off", true),
            ("WARN", true),
            ("warn,datanode=debug", true),
            ("loud", false),
            ("info,debgu", false),
            ("a=b=c", false),
        ] {
            assert_eq!(filter(level).is_ok(), is_level, "{level}");
        }
    }
}
