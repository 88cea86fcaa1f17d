//! Authentication and TLS between a process and ZooKeeper.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use zookeeper::{Credentials, Tls};

use crate::failure::Failure;

/// The settings only contain file names. So passwords don't appear in the list of processes or in
/// the output of `--print-config`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, clap::Args)]
#[group(id = "zookeeper_settings")]
#[serde(deny_unknown_fields, default)]
pub struct Settings {
    /// File with one line USER:PASSWORD. The cluster's znodes belong to this user [default: to
    /// anyone]
    #[arg(
        long = "zookeeper-auth-file",
        value_name = "FILE",
        env = "MINIDYNAMO_ZOOKEEPER_AUTH_FILE",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth_file: Option<PathBuf>,
    /// TLS to ZooKeeper: CA certificates (PEM) for verifying its servers [default: those of --certs]
    #[arg(
        long = "zookeeper-tls-ca",
        value_name = "FILE",
        env = "MINIDYNAMO_ZOOKEEPER_TLS_CA",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls_ca: Option<PathBuf>,
    /// TLS to ZooKeeper: certificate (PEM) of this process
    #[arg(
        long = "zookeeper-tls-cert",
        value_name = "FILE",
        env = "MINIDYNAMO_ZOOKEEPER_TLS_CERT",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls_cert: Option<PathBuf>,
    /// TLS to ZooKeeper: private key (PEM) of that certificate
    #[arg(
        long = "zookeeper-tls-key",
        value_name = "FILE",
        env = "MINIDYNAMO_ZOOKEEPER_TLS_KEY",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls_key: Option<PathBuf>,
    /// With --certs: use no TLS to ZooKeeper
    #[arg(long = "zookeeper-plaintext", value_name = "BOOL", num_args = 0..=1,
        default_missing_value = "true", env = "MINIDYNAMO_ZOOKEEPER_PLAINTEXT", hide_env = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plaintext: Option<bool>,
}

impl Settings {
    /// The default settings.
    pub fn defaults() -> Self {
        Self::default()
    }

    /// Reads the user and password, if a file is given.
    pub(crate) fn credentials(&self) -> Result<Option<Credentials>, Failure> {
        let read = |file: &PathBuf| {
            Credentials::read(file)
                .map_err(|error| Failure::usage(format!("--zookeeper-auth-file: {error}")))
        };
        self.auth_file.as_ref().map(read).transpose()
    }

    /// The TLS files. Either all three are given or none.
    pub(crate) fn tls(&self) -> Result<Option<Tls>, Failure> {
        let [ca, cert, key] = [&self.tls_ca, &self.tls_cert, &self.tls_key].map(Option::as_deref);
        match (ca, cert, key) {
            (None, None, None) => Ok(None),
            _ if self.plaintext == Some(true) => Err(Failure::usage(
                "--zookeeper-plaintext contradicts the options --zookeeper-tls-…: give one or the other",
            )),
            (Some(ca), Some(cert), Some(key)) => {
                let [ca, cert, key] = [ca, cert, key].map(Path::to_owned);
                Ok(Some(Tls { ca, cert, key }))
            }
            _ => Err(Failure::usage(
                "TLS to ZooKeeper needs all of --zookeeper-tls-ca, --zookeeper-tls-cert and \
                 --zookeeper-tls-key",
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificates_are_all_there_or_none() {
        let file = || Some(PathBuf::from("x"));
        let mut settings = Settings::defaults();
        assert_eq!(settings.tls().unwrap(), None);
        settings.tls_ca = file();
        settings.tls_cert = file();
        assert_eq!(settings.tls().unwrap_err().exit, 2);
        settings.tls_key = file();
        assert!(settings.tls().unwrap().is_some());
    }

    #[test]
    fn what_is_wrong_with_a_file_is_said_before_anything_starts() {
        let settings = Settings {
            auth_file: Some("/nonexistent/auth".into()),
            ..Settings::defaults()
        };
        let failure = settings.credentials().unwrap_err();
        assert_eq!(failure.exit, 2);
        assert!(failure.message.contains("/nonexistent/auth"));
    }
}
