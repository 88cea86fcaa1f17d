//! `minidynamo dev`

use std::path::PathBuf;

use super::flags::settings;
use super::{Common, backup, dynamodb, log, security, timing, zookeeper};
use crate::commands::import::InterruptedSeed;
use crate::number;
use crate::size::Size;

#[derive(Debug, clap::Args)]
#[command(after_help = super::AFTER_HELP)]
pub struct Args {
    /// Section `[dev]` of the file.
    #[command(flatten)]
    pub settings: Settings,
    /// Let --seed lose items, as `import --accept-loss --skip-invalid-items` does
    #[arg(long)]
    pub skip_invalid_items: bool,
    /// What becomes of the tables of an interrupted --seed: delete or keep [default: don't start]
    #[arg(long, value_name = "WHAT", hide_possible_values = true)]
    pub interrupted_seed: Option<InterruptedSeed>,
    /// The flags for tests.
    #[command(flatten)]
    pub tests: super::controls::Flags,
    /// Section `[dynamodb]` of the file.
    #[command(flatten)]
    pub dynamodb: dynamodb::Settings,
    /// Section `[backup]` of the file.
    #[command(flatten)]
    pub backup: backup::Settings,
    /// Section `[triggers]` of the file.
    #[command(flatten)]
    pub triggers: super::triggers::Settings,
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
    /// The options of every role.
    #[command(flatten)]
    pub common: Common,
}

settings! {
    pub struct Settings {
        /// Port for DynamoDB's protocol. The other ports then take free ones, so that several
        /// clusters run side by side [default: 8000]
        #[arg(value_name = "PORT", env = "MINIDYNAMO_PORT")]
        #[arg(value_parser = number::within::<u16>(0..=u16::MAX.into()))]
        port: u16,
        /// Number of data nodes: 1, or 3 and more. With 1, tables can have 1 replica [default: 3]
        #[arg(value_name = "N", env = "MINIDYNAMO_NODES")]
        #[arg(value_parser = number::within::<u32>(1..=99))]
        nodes: u32,
        /// Number of routers. All but the first use free ports [default: 1]
        #[arg(value_name = "N", env = "MINIDYNAMO_ROUTERS")]
        #[arg(value_parser = number::within::<u32>(1..=99))]
        routers: u32,
        #[arg(help = "Memory for the caches of each data node [default: by its share \
            of the machine]")]
        cache_memory,
        #[arg(help = "Number of workers of each data node [default: by its share of the machine]")]
        workers,
        split_size,
        split_load,
        split_load_after,
        slow_requests,
        erase_within,
        /// [default: a temporary one, removed at the end]
        data_dir,
        data_mount,
        #[arg(help = "Minimum free disk space. Below it, puts are refused and deletes still work \
            [default: 64MiB; with --data-dir a twentieth of the disk, at most 1GiB; with --certs \
            at most 10GiB]")]
        min_free_space,
        /// File or directory to import at the start, unless the database has tables. May be
        /// repeated
        #[arg(value_name = "PATH", env = "MINIDYNAMO_SEED")]
        seed: Vec<PathBuf>,
        /// Value of a parameter or variable in a template of --seed. May be repeated
        #[arg(value_name = "NAME=VALUE", env = "MINIDYNAMO_PARAMETER")]
        parameter: Vec<String>,
        /// [default: an embedded store instead]
        zookeeper,
        /// [default: 127.0.0.1:7400]
        listen,
        /// and the console [default: 127.0.0.1:7480]
        admin_listen,
    }
}

impl Settings {
    /// The default settings.
    pub fn defaults() -> Self {
        Self {
            port: None,
            nodes: Some(3),
            routers: Some(1),
            cache_memory: None,
            workers: None,
            split_size: Some(Size(router::DEFAULT_SPLIT_BYTES)),
            split_load: None,
            split_load_after: Some(router::SplitByLoad::DEFAULT.after),
            slow_requests: None,
            erase_within: Some(super::datanode::default_erase_within()),
            data_dir: None,
            data_mount: None,
            min_free_space: None,
            seed: None,
            parameter: None,
            zookeeper: None,
            listen: Some(super::defaults::ROUTER_LISTEN),
            admin_listen: Some(super::defaults::ROUTER_ADMIN_LISTEN),
        }
    }
}
