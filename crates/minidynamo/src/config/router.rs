//! `minidynamo router`

use std::time::Duration;

use ::router::{DEFAULT_REQUEST_MEMORY, DEFAULT_SPLIT_BYTES, SplitByLoad, Timing};

use super::flags::settings;
use super::{Common, backup, dynamodb, log, security, zookeeper};
use crate::failure::Failure;
use crate::size::Size;

/// A smaller size probably lacks its unit. It would split every table into thousands of shards,
/// which never merge.
const LEAST_SPLIT_SIZE: Size = Size(4 << 10);

#[derive(Debug, clap::Args)]
#[command(after_help = super::AFTER_HELP)]
pub struct Args {
    /// Section `[router]` of the file.
    #[command(flatten)]
    pub settings: Settings,
    /// Section `[dynamodb]` of the file.
    #[command(flatten)]
    pub dynamodb: dynamodb::Settings,
    /// Section `[backup]` of the file.
    #[command(flatten)]
    pub backup: backup::Settings,
    /// Section `[triggers]` of the file.
    #[command(flatten)]
    pub triggers: super::triggers::Settings,
    /// Section `[security]` of the file.
    #[command(flatten)]
    pub security: security::Settings,
    /// Section `[zookeeper]` of the file.
    #[command(flatten)]
    pub zookeeper: zookeeper::Settings,
    /// Section `[log]` of the file.
    #[command(flatten)]
    pub log: log::Settings,
    /// The options of every role.
    #[command(flatten)]
    pub common: Common,
}

settings! {
    pub struct Settings {
        zookeeper,
        /// [default: 127.0.0.1:7400]
        listen,
        advertise,
        /// and the console [default: 127.0.0.1:7480]
        admin_listen,
        session_timeout,
        exit_when_stuck,
        request_memory,
        replace_after,
        split_size,
        split_load,
        split_load_after,
        slow_requests,
    }
}

impl Settings {
    /// The default settings.
    pub fn defaults() -> Self {
        Self {
            zookeeper: None,
            listen: Some(super::defaults::ROUTER_LISTEN),
            advertise: None,
            admin_listen: Some(super::defaults::ROUTER_ADMIN_LISTEN),
            session_timeout: Some(super::defaults::SESSION_TIMEOUT),
            exit_when_stuck: Some(super::stuck::ExitWhenStuck::default()),
            request_memory: Some(Size(DEFAULT_REQUEST_MEMORY as u64)),
            replace_after: Some(Timing::default().replace_after),
            split_size: Some(Size(DEFAULT_SPLIT_BYTES)),
            split_load: None,
            split_load_after: Some(SplitByLoad::DEFAULT.after),
            slow_requests: None,
        }
    }
}

/// Checks `--split-size`.
pub(crate) fn split_bytes(size: Option<Size>) -> Result<u64, Failure> {
    let size = size.unwrap_or(Size(DEFAULT_SPLIT_BYTES));
    if size.0 > 0 && size < LEAST_SPLIT_SIZE {
        return Err(Failure::usage(format!(
            "--split-size {size} is too small: give at least {LEAST_SPLIT_SIZE}, or 0 to turn it off"
        )));
    }
    Ok(size.0)
}

/// Combines `--split-load` and `--split-load-after`. Whoever has turned off splits by size wants no
/// others, unless they say so.
pub(crate) fn split_by_load(
    split_bytes: u64,
    units: Option<u64>,
    after: Option<Duration>,
) -> SplitByLoad {
    let default = match split_bytes {
        0 => SplitByLoad::OFF,
        _ => SplitByLoad::DEFAULT,
    };
    SplitByLoad {
        units: units.unwrap_or(default.units),
        after: after.unwrap_or(default.after),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_split_size_is_zero_or_not_tiny() {
        let checked = |text: &str| split_bytes(text.parse().ok()).map_err(|it| it.exit);
        assert_eq!(["0", "2", "4KiB"].map(checked), [Ok(0), Err(2), Ok(4096)]);
    }

    #[test]
    fn without_splits_by_size_those_by_load_need_their_flag() {
        let units = |(bytes, units)| split_by_load(bytes, units, None).units;
        let cases = [(4096, None), (0, None), (0, Some(5)), (4096, Some(0))];
        assert_eq!(cases.map(units), [2000, 0, 5, 0]);
    }
}
