//! `minidynamo datanode`

use std::ops::RangeInclusive;
use std::time::Duration;

use ::datanode::Tuning;

use super::flags::settings;
use super::machine::Machine;
use super::{Common, log, security, timing, zookeeper};
use crate::failure::Failure;
use crate::size::Size;

/// Room for a few of the largest log entries.
const LEAST_BACKLOG_MEMORY: Size = Size(16 << 20);
pub(crate) const CHECK_FILES_EVERY: Duration = Duration::from_hours(7 * 24);
/// A round of erasure takes some seconds, even without data.
const ERASE_WITHIN: RangeInclusive<Duration> =
    Duration::from_secs(10)..=Duration::from_hours(3650 * 24);

pub(crate) fn default_erase_within() -> Duration {
    Duration::from_millis(Tuning::default().erase_within_millis)
}

/// Checks the value of `--erase-within`.
pub(crate) fn erase_within_millis(given: Option<Duration>) -> Result<u64, Failure> {
    let time = given.unwrap_or_else(default_erase_within);
    if !ERASE_WITHIN.contains(&time) {
        return Err(Failure::usage(
            "--erase-within needs a time from 10s to 3650d",
        ));
    }
    Ok(time.as_millis() as u64)
}

#[derive(Debug, clap::Args)]
#[command(after_help = super::AFTER_HELP)]
pub struct Args {
    /// Section `[datanode]` of the file.
    #[command(flatten)]
    pub settings: Settings,
    /// Section `[raft]` of the file.
    #[command(flatten)]
    pub raft: timing::Raft,
    /// Section `[security]` of the file.
    #[command(flatten)]
    pub security: security::Settings,
    /// Section `[zookeeper]` of the file.
    #[command(flatten)]
    pub zookeeper: zookeeper::Settings,
    /// Section `[log]` of the file.
    #[command(flatten)]
    pub log: log::Settings,
    /// Let other machines connect without TLS. With --certs: also use and accept plaintext, while a
    /// running cluster turns TLS on. In the file it is under `[dynamodb]`
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true",
        env = "MINIDYNAMO_INSECURE_LISTEN", hide_env = true)]
    pub insecure_listen: Option<bool>,
    /// The options for this start alone.
    #[command(flatten)]
    pub once: Once,
    /// The options of every role.
    #[command(flatten)]
    pub common: Common,
}

/// Options that must not outlast one start, so they are only flags.
#[derive(Debug, clap::Args)]
pub struct Once {
    /// Accept a data directory that was copied here while its node was stopped, if the node has not
    /// run since. NEVER use this with a backup or a snapshot: the node would lack writes that it
    /// has acknowledged, and the cluster could lose them
    #[arg(long)]
    pub moved_data_dir: bool,
    /// Accept another path in --zookeeper, although the old one still has this cluster. Stop all
    /// processes that use the old path first
    #[arg(long)]
    pub new_chroot: bool,
}

settings! {
    pub struct Settings {
        zookeeper,
        data_dir,
        data_mount,
        /// [default: 127.0.0.1:7500]
        listen,
        advertise,
        /// [default: 127.0.0.1:7580]
        admin_listen,
        zone,
        min_free_space,
        change_log_space,
        catch_up_space,
        cache_memory,
        workers,
        backlog_memory,
        check_files_every,
        erase_within,
        session_timeout,
        exit_when_stuck,
        stop_wait,
    }
}

impl Settings {
    /// The default settings.
    pub fn defaults() -> Self {
        Self {
            zookeeper: None,
            data_dir: None,
            data_mount: None,
            listen: Some(super::defaults::DATANODE_LISTEN),
            advertise: None,
            admin_listen: Some(super::defaults::DATANODE_ADMIN_LISTEN),
            zone: None,
            min_free_space: None,
            change_log_space: None,
            catch_up_space: None,
            cache_memory: None,
            workers: None,
            backlog_memory: Some(Size(Tuning::default().max_backlog_bytes as u64)),
            check_files_every: Some(CHECK_FILES_EVERY),
            erase_within: Some(default_erase_within()),
            session_timeout: Some(super::defaults::SESSION_TIMEOUT),
            exit_when_stuck: Some(super::stuck::ExitWhenStuck::default()),
            stop_wait: None,
        }
    }

    /// The timing of `raft` with the limits of these settings.
    pub fn tuning(&self, raft: &timing::Raft) -> Result<Tuning, Failure> {
        let mut tuning = raft.tuning()?;
        let machine = Machine::this();
        tuning.erase_within_millis = erase_within_millis(self.erase_within)?;
        tuning.workers = machine.workers(self.workers)?;
        tuning.expiry_bytes_per_second = machine.expiry_bytes_per_second();
        tuning.vector_code_bytes = machine.vector_code_bytes(self.cache_memory);
        if let Some(Size(bytes)) = self.change_log_space {
            tuning.change_log_bytes = bytes;
        }
        if let Some(Size(bytes)) = self.catch_up_space {
            tuning.catch_up_bytes = bytes;
        }
        if let Some(size) = self.backlog_memory {
            if size.0 < LEAST_BACKLOG_MEMORY.0 {
                return Err(Failure::usage(format!(
                    "--backlog-memory {size} has no room for the largest writes: give at least \
                     {LEAST_BACKLOG_MEMORY}"
                )));
            }
            tuning.max_backlog_bytes = usize::try_from(size.0).unwrap_or(usize::MAX);
        }
        Ok(tuning)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limits_of_the_settings_reach_the_node() {
        let raft = timing::Raft::defaults();
        let mut settings = Settings {
            change_log_space: Some(Size(1 << 30)),
            catch_up_space: Some(Size(2 << 30)),
            backlog_memory: Some(Size(32 << 20)),
            ..Settings::defaults()
        };
        let tuning = settings.tuning(&raft).unwrap();
        assert_eq!(tuning.change_log_bytes, 1 << 30);
        assert_eq!(tuning.catch_up_bytes, 2 << 30);
        assert_eq!(tuning.max_backlog_bytes, 32 << 20);
        settings.backlog_memory = Some(Size(1 << 20));
        assert_eq!(settings.tuning(&raft).unwrap_err().exit, 2);
    }
}
