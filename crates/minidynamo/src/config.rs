//! The configuration of the roles.
//!
//! A setting can come from four sources. The first one that has it wins:
//!
//! | source | `listen` of a router |
//! |---|---|
//! | flag | `--listen 127.0.0.1:7401` |
//! | environment | `MINIDYNAMO_LISTEN=127.0.0.1:7401` |
//! | file given by `--config` | `listen = "127.0.0.1:7401"` under `[router]` |
//! | default | `127.0.0.1:7400` |
//!
//! One struct per role represents the flags, the file's section and the defaults. All its fields
//! are optional, so that sources can be merged. `--print-config` prints the effective configuration
//! in the file's format.

pub mod address;
pub mod backup;
pub(crate) mod common_settings;
pub(crate) mod compatibility;
pub mod controls;
pub mod datanode;
pub mod defaults;
pub mod dev;
pub(crate) mod doubts;
pub mod dynamodb;
pub mod file;
pub mod findings;
mod flags;
pub mod local;
pub mod log;
pub(crate) mod machine;
pub(crate) mod mount;
pub mod router;
pub mod security;
pub mod server;
pub mod stuck;
pub mod timing;
pub mod triggers;
pub(crate) mod units;
pub mod zookeeper;

use std::net::SocketAddr;
use std::path::PathBuf;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::failure::Failure;
use crate::output;

/// Shown below the options of a role.
pub(crate) const AFTER_HELP: &str = "\
An option can also be set in the environment (--data-dir: MINIDYNAMO_DATA_DIR) or in the
file of --config (data_dir). A flag wins over the environment, which wins over the file.
Only flags set --moved-data-dir, --new-chroot, --controls, --rough, --rough-effects,
--throttle and --expiry.
config/minidynamo.sample.toml has every setting with its default.
MINIDYNAMO_COMPATIBLE_WITH=0.7.0 keeps the data readable for that release, so you can go back.";

/// Options of every role.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct Common {
    /// Configuration file (TOML)
    #[arg(long, value_name = "FILE", env = "MINIDYNAMO_CONFIG", hide_env = true)]
    pub config: Option<PathBuf>,
    /// Print the effective configuration, then exit
    #[arg(long)]
    pub print_config: bool,
    /// Check the settings, certificates and keys, then exit
    #[arg(long, conflicts_with = "print_config")]
    pub check_config: bool,
}

impl Common {
    /// Merges these settings. A check opens no audit log, because the server's user must create it.
    pub(crate) fn security(
        &self,
        flags: &security::Settings,
        file: &security::Settings,
    ) -> Result<security::Settings, Failure> {
        let mut merged = over(flags, file)?;
        merged.audit_log.take_if(|_| self.check_config);
        Ok(merged)
    }
}

/// Merges two sources: settings that `upper` does not have come from `lower`.
pub(crate) fn over<T: Serialize + DeserializeOwned>(upper: &T, lower: &T) -> Result<T, Failure> {
    let damaged = |error: &dyn std::fmt::Display| {
        Failure::usage(format!("the configuration is invalid: {error}"))
    };
    let mut merged = toml::Table::try_from(lower).map_err(|error| damaged(&error))?;
    merged.extend(toml::Table::try_from(upper).map_err(|error| damaged(&error))?);
    merged.try_into().map_err(|error| damaged(&error))
}

/// A section in the format of the configuration file.
pub(crate) fn section(name: &str, settings: &impl Serialize) -> Result<String, Failure> {
    let text = toml::to_string(settings).map_err(|error| {
        Failure::new(format!(
            "the configuration can't be written as TOML: {error}"
        ))
    })?;
    Ok(format!("[{name}]\n{text}"))
}

pub(crate) fn print_sections(sections: &[String]) -> Result<(), Failure> {
    output::print(&sections.join("\n"))
}

/// Returns a setting without a default, or an error if it is missing.
pub(crate) fn required<T>(value: Option<T>, role: &str, flag: &str) -> Result<T, Failure> {
    value.ok_or_else(|| {
        let variable = flag.to_ascii_uppercase().replace('-', "_");
        let key = flag.replace('-', "_");
        Failure::usage(format!(
            "`minidynamo {role}` needs --{flag} (or MINIDYNAMO_{variable}, or `{key}` under [{role}] in \
             the file of --config)"
        ))
    })
}

/// Checks that other processes can be given an address of this process.
pub(crate) fn check_advertise(listen: SocketAddr, advertise: Option<&str>) -> Result<(), Failure> {
    match advertise {
        None if listen.ip().is_unspecified() => Err(Failure::usage(format!(
            "listening on all addresses ({listen}) needs --advertise HOST:PORT, so that others know which \
             one to use"
        ))),
        None => Ok(()),
        Some(text) => {
            let checked = model::address::check_advertised(text);
            checked.map_err(|error| Failure::usage(error.to_string()))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_addresses_need_one_to_advertise() {
        let all: SocketAddr = "0.0.0.0:7400".parse().unwrap();
        let one: SocketAddr = "127.0.0.1:0".parse().unwrap();
        assert!(check_advertise(one, None).is_ok());
        assert!(check_advertise(all, Some("db1:7400")).is_ok());
        assert!(check_advertise(all, Some("[::1]:7400")).is_ok());
        let failure = check_advertise(all, None).unwrap_err();
        assert_eq!(failure.exit, 2);
        assert!(failure.message.contains("--advertise"));
        assert!(check_advertise("[::]:1".parse().unwrap(), None).is_err());
        for text in ["db1", "http://db1:7400", "0.0.0.0:7400"] {
            assert!(check_advertise(one, Some(text)).is_err(), "{text}");
        }
    }
}
