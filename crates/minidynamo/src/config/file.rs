//! The configuration file.

use std::path::Path;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::findings::Findings;
use super::{
    backup, datanode, dev, dynamodb, log, over, router, security, server, timing, triggers, units,
    zookeeper,
};
use crate::failure::Failure;

/// A configuration file. All roles can share one file: each reads its own section and the common
/// ones.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct File {
    /// For `minidynamo server`.
    pub server: server::Settings,
    /// For all roles.
    pub security: security::Settings,
    /// For `minidynamo router`.
    pub router: router::Settings,
    /// For `minidynamo datanode`.
    pub datanode: datanode::Settings,
    /// For `minidynamo dev`.
    pub dev: dev::Settings,
    /// For `server`, `router` and `dev`.
    pub dynamodb: dynamodb::Settings,
    /// For `server`, `router` and `dev`.
    pub backup: backup::Settings,
    /// For `server`, `router` and `dev`.
    pub triggers: triggers::Settings,
    /// For `server`, `router` and `dev`.
    pub functions: triggers::Sections,
    /// For all roles that use ZooKeeper.
    pub zookeeper: zookeeper::Settings,
    /// For `server`, `datanode` and `dev`.
    pub raft: timing::Raft,
    /// For all roles.
    pub log: log::Settings,
}

impl File {
    /// The default settings.
    pub fn defaults() -> Self {
        Self {
            server: server::Settings::defaults(),
            security: security::Settings::default(),
            router: router::Settings::defaults(),
            datanode: datanode::Settings::defaults(),
            dev: dev::Settings::defaults(),
            dynamodb: dynamodb::Settings::default(),
            backup: backup::Settings::default(),
            triggers: triggers::Settings::default(),
            functions: triggers::Sections::new(),
            zookeeper: zookeeper::Settings::defaults(),
            raft: timing::Raft::defaults(),
            log: log::Settings::defaults(),
        }
    }

    /// The defaults for `dev`, which is used on a terminal.
    pub fn defaults_of_dev() -> Self {
        let mut defaults = Self::defaults();
        defaults.log.level = Some("warn".to_owned());
        defaults
    }

    /// Reads a server's file for a command. It takes numbers without a unit, so that a command finds
    /// the running server also while the file would not let it start again.
    pub(crate) fn read(path: &Path) -> Result<Self, Failure> {
        parse(path, &read_text(path)?)
    }

    /// Reads the file and adds the defaults. Without a file, returns the defaults.
    pub fn load(
        path: Option<&Path>,
        defaults: Self,
        findings: &mut Findings,
    ) -> Result<Self, Failure> {
        let Some(path) = path else {
            return Ok(defaults);
        };
        let text = read_text(path)?;
        let file: Self = parse(path, &text)?;
        let printed = toml::Table::try_from(&file)
            .map_err(|error| Failure::usage(format!("{}: {error}", path.display())))?;
        units::check_file(path, &parse(path, &text)?, &printed, findings);
        Ok(Self {
            server: over(&file.server, &defaults.server)?,
            security: file.security,
            router: over(&file.router, &defaults.router)?,
            datanode: over(&file.datanode, &defaults.datanode)?,
            dev: over(&file.dev, &defaults.dev)?,
            dynamodb: over(&file.dynamodb, &defaults.dynamodb)?,
            backup: over(&file.backup, &defaults.backup)?,
            triggers: file.triggers,
            functions: file.functions,
            zookeeper: over(&file.zookeeper, &defaults.zookeeper)?,
            raft: over(&file.raft, &defaults.raft)?,
            log: over(&file.log, &defaults.log)?,
        })
    }
}

fn read_text(path: &Path) -> Result<String, Failure> {
    texts::read(path).map_err(|error| {
        Failure::usage(format!(
            "can't read the configuration file {}: {error}",
            path.display()
        ))
    })
}

fn parse<T: DeserializeOwned>(path: &Path, text: &str) -> Result<T, Failure> {
    toml::from_str(text).map_err(|error| {
        let start = error.span().map_or(0, |span| span.start);
        let line = text.bytes().take(start).filter(|&b| b == b'\n').count() + 1;
        let shown = path.display();
        Failure::usage(format!("{shown}, line {line}: {}", error.message()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::defaults::ROUTER_ADMIN_LISTEN;
    use crate::size::Size;
    use clap::Parser;
    use std::io::Write;
    use std::time::Duration;

    const SAMPLE: &str = include_str!("../../../../config/minidynamo.sample.toml");

    fn load(path: &Path, defaults: File) -> Result<File, Failure> {
        File::load(Some(path), defaults, &mut Findings::default())
    }

    fn written(text: &str) -> tempfile::NamedTempFile {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(text.as_bytes()).unwrap();
        file
    }

    #[test]
    fn the_sample_file_says_what_the_defaults_are() {
        let sample: File = toml::from_str(SAMPLE).unwrap();
        assert_eq!(sample, File::defaults());
    }

    fn every_setting() -> File {
        File {
            triggers: triggers::Settings {
                function: Some(Vec::new()),
                lambda_endpoint: Some(String::new()),
                function_timeout: Some(Duration::from_secs(1)),
            },
            server: server::Settings {
                zookeeper: Some(String::new()),
                data_dir: Some("x".into()),
                data_mount: Some("x".into()),
                advertise: Some(String::new()),
                zone: Some(String::new()),
                min_free_space: Some(Size(1)),
                change_log_space: Some(Size(1)),
                catch_up_space: Some(Size(1)),
                cache_memory: Some(Size(1)),
                workers: Some(1),
                slow_requests: Some(std::time::Duration::from_secs(1)),
                stop_wait: Some(Duration::from_secs(1)),
                split_load: Some(1),
                ..server::Settings::defaults()
            },
            security: security::Settings {
                certs: Some("x".into()),
                audit_log: Some("x".into()),
            },
            router: router::Settings {
                zookeeper: Some(String::new()),
                advertise: Some(String::new()),
                slow_requests: Some(std::time::Duration::from_secs(1)),
                split_load: Some(1),
                ..router::Settings::defaults()
            },
            datanode: datanode::Settings {
                zookeeper: Some(String::new()),
                data_dir: Some("x".into()),
                data_mount: Some("x".into()),
                advertise: Some(String::new()),
                zone: Some(String::new()),
                min_free_space: Some(Size(1)),
                change_log_space: Some(Size(1)),
                catch_up_space: Some(Size(1)),
                cache_memory: Some(Size(1)),
                workers: Some(1),
                stop_wait: Some(Duration::from_secs(1)),
                ..datanode::Settings::defaults()
            },
            dev: dev::Settings {
                port: Some(1),
                min_free_space: Some(Size(1)),
                cache_memory: Some(Size(1)),
                workers: Some(1),
                seed: Some(Vec::new()),
                parameter: Some(Vec::new()),
                data_dir: Some("x".into()),
                data_mount: Some("x".into()),
                zookeeper: Some(String::new()),
                slow_requests: Some(std::time::Duration::from_secs(1)),
                split_load: Some(1),
                ..dev::Settings::defaults()
            },
            dynamodb: dynamodb::Settings {
                listen: Some(dynamodb::Listen::Off),
                access_keys: Some("x".into()),
                insecure_listen: Some(true),
                default_shards: Some(1),
                default_replicas: Some(3),
                fresh_index_reads: Some(true),
                eventual_as_strong: Some(true),
                encrypted_disks: Some(true),
                stream_shard_age: Some(Duration::ZERO),
            },
            backup: backup::Settings {
                keys: Some("/etc/minidynamo/backup.keys".into()),
                accept_plain_until: Some("2027-03-01T14:30:00Z".to_owned()),
                store: Some(String::new()),
                export_buckets: Some(Vec::new()),
                recovery_days: Some(1),
                default_recovery_days: Some(0),
                every: Some(std::time::Duration::ZERO),
                keep: Some(std::time::Duration::ZERO),
            },
            zookeeper: zookeeper::Settings {
                auth_file: Some("x".into()),
                tls_ca: Some("x".into()),
                tls_cert: Some("x".into()),
                tls_key: Some("x".into()),
                plaintext: Some(true),
            },
            ..File::defaults()
        }
    }

    #[test]
    fn the_sample_file_names_every_setting() {
        let function = triggers::Function {
            url: Some(String::new()),
            tables: Vec::new(),
            timeout: Some(Duration::from_secs(1)),
            max_calls: Some(std::num::NonZeroU16::MIN),
            header_file: Some("x".into()),
            ca_file: Some("x".into()),
        };
        let mut every = toml::Table::try_from(every_setting()).unwrap();
        every.insert(
            "functions.ship".to_owned(),
            toml::Value::try_from(function).unwrap(),
        );
        let mut section = "";
        let mut named = std::collections::BTreeSet::new();
        for line in SAMPLE.lines() {
            let line = line.trim_start_matches("# ");
            if line.starts_with('[') && line.ends_with(']') {
                section = line.trim_matches(['[', ']']);
            } else if let Some((key, _)) = line.split_once(" = ") {
                named.insert(format!("{section}.{key}"));
            }
        }
        for (section, settings) in every {
            for key in settings.as_table().unwrap().keys() {
                assert!(named.remove(&format!("{section}.{key}")), "{section}.{key}");
            }
        }
        assert!(named.is_empty(), "settings that don't exist: {named:?}");
    }

    #[test]
    fn a_file_lies_over_the_defaults() {
        let file = written("[router]\nlisten = \"127.0.0.1:1\"\nsession_timeout = \"2s\"\n");
        let loaded = load(file.path(), File::defaults()).unwrap();
        assert_eq!(loaded.router.listen, Some("127.0.0.1:1".parse().unwrap()));
        assert_eq!(loaded.router.session_timeout, Some(Duration::from_secs(2)));
        assert_eq!(loaded.router.admin_listen, Some(ROUTER_ADMIN_LISTEN));
        assert_eq!(loaded.dev, dev::Settings::defaults());
    }

    #[test]
    fn mistakes_in_a_file_are_named_with_their_line() {
        for (text, said) in [
            (
                "[router]\nlisten = \"127.0.0.1:1\"\ncolour = 3\n",
                "line 3: unknown field `colour`",
            ),
            ("[rooter]\n", "line 1: unknown field `rooter`"),
            (
                "\n[router]\nlisten = \"here\"\n",
                "line 3: `here` is not an address to listen on",
            ),
            ("[raft]\nheartbeat = \"soon\"\n", "`soon` is not a duration"),
            (
                "[dynamodb]\nstream_shard_age = 4\n",
                "line 2: expected a number with its unit, in quotes, like \"10s\"",
            ),
            ("[server]\nsplit_size = 4\n", "like \"10GiB\""),
            ("[router\n", "line 1"),
        ] {
            let file = written(text);
            let failure = load(file.path(), File::defaults()).unwrap_err();
            assert_eq!(failure.exit, 2);
            assert!(failure.message.contains(said), "{}", failure.message);
        }
        let failure = load(Path::new("/nonexistent.toml"), File::defaults()).unwrap_err();
        assert!(failure.message.contains("/nonexistent.toml"));
    }

    #[test]
    fn a_bare_number_in_a_file_stops_a_server_but_no_command() {
        let file = written(
            "[server]\nzone = \"4\"\ncache_memory = \"2048\"\nsplit_size = \"0\"\nworkers = 2\n\
             [functions.ship]\ntimeout = \"1.5\"\n[raft]\nheartbeat = \"60s\"\n",
        );
        let mut findings = Findings::default();
        File::load(Some(file.path()), File::defaults(), &mut findings).unwrap();
        let prefix = format!("{}: ", file.path().display());
        let refusals = findings.refusals().into_iter();
        let mut mistakes: Vec<_> = refusals.map(|it| it.trim_prefix(&prefix)).collect();
        mistakes.sort_unstable();
        let expected = [
            "functions.ship.timeout = \"1.5\" has no unit: add one, as in 1.5ms, 1.5s, 1.5m or 1.5h",
            "server.cache_memory = \"2048\" has no unit: add one, as in 2048B, 2048MiB or 2048GiB",
        ];
        assert_eq!(mistakes, expected);
        assert_eq!(File::read(file.path()).unwrap().server.workers, Some(2));
    }

    #[test]
    fn a_flag_lies_over_the_file() {
        #[derive(Parser)]
        struct CommandLine {
            #[command(flatten)]
            args: router::Args,
        }
        let line = "router --listen 127.0.0.1:2";
        let CommandLine { args } = CommandLine::parse_from(line.split(' '));
        let file = written("[router]\nlisten = \"127.0.0.1:1\"\nadvertise = \"db1:1\"\n");
        let loaded = load(file.path(), File::defaults_of_dev()).unwrap();
        let settings = over(&args.settings, &loaded.router).unwrap();
        assert_eq!(settings.listen, Some("127.0.0.1:2".parse().unwrap()));
        assert_eq!(settings.advertise.as_deref(), Some("db1:1"));
        assert_eq!(loaded.log.level.as_deref(), Some("warn"));
    }

    #[test]
    fn what_is_printed_can_be_read_back() {
        let text = toml::to_string(&File::defaults()).unwrap();
        assert_eq!(toml::from_str::<File>(&text).unwrap(), File::defaults());
    }
}
