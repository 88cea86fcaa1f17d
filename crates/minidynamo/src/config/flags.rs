//! The flags that several roles have.
//!
//! A macro puts them into each role's struct. With `#[serde(flatten)]`, the error for a mistake in
//! the file would not name its line.

/// Declares a role's `Settings`: its flags, its variables and its section of the file.
///
/// `name: Type,` is a setting of this role alone. `name,` is one of the shared settings below. A
/// comment on it continues its help, and `#[arg(help = "…")]` replaces that.
macro_rules! settings {
    (@shared zookeeper $state:tt) => { settings! { @add $state
        /// ZooKeeper connect string, like zk1:2181,zk2:2181/minidynamo
        #[arg(value_name = "HOSTS", env = "MINIDYNAMO_ZOOKEEPER")]
        zookeeper: String
    }};
    (@shared session_timeout $state:tt) => { settings! { @add $state
        /// ZooKeeper considers this process dead after this silence [default: 6s]
        #[arg(value_name = "DURATION", env = "MINIDYNAMO_SESSION_TIMEOUT")]
        #[arg(value_parser = crate::duration::parse_positive)]
        #[serde(with = "crate::duration::text")]
        session_timeout: std::time::Duration
    }};
    (@shared exit_when_stuck $state:tt) => { settings! { @add $state
        /// Exit if a part of the process makes no progress for this long, and a restart is safe. At
        /// least 10s, or `never` [default: 30s]
        #[arg(value_name = "DURATION", env = "MINIDYNAMO_EXIT_WHEN_STUCK")]
        exit_when_stuck: super::stuck::ExitWhenStuck
    }};
    (@shared stop_wait $state:tt) => { settings! { @add $state
        /// After SIGTERM, keep running while a shard needs this node for its majority, but at most
        /// this long. SIGINT ends the wait [default: no wait]
        #[arg(value_name = "DURATION", env = "MINIDYNAMO_STOP_WAIT")]
        #[arg(value_parser = crate::duration::parse_positive)]
        #[serde(with = "crate::duration::text")]
        stop_wait: std::time::Duration
    }};
    (@shared listen $state:tt) => { settings! { @add $state
        /// Address for gRPC. Port 0 selects a free port
        #[arg(value_name = "ADDR", env = "MINIDYNAMO_LISTEN")]
        #[arg(value_parser = super::address::parse)]
        #[serde(deserialize_with = "super::address::deserialize")]
        listen: std::net::SocketAddr
    }};
    (@shared advertise $state:tt) => { settings! { @add $state
        /// HOST:PORT at which other processes reach this one [default: the address it listens on]
        #[arg(value_name = "ADDR", env = "MINIDYNAMO_ADVERTISE")]
        advertise: String
    }};
    (@shared admin_listen $state:tt) => { settings! { @add $state
        /// Address of the admin HTTP server: /health/live, /health/ready, /metrics
        #[arg(value_name = "ADDR", env = "MINIDYNAMO_ADMIN_LISTEN")]
        #[arg(value_parser = super::address::parse)]
        #[serde(deserialize_with = "super::address::deserialize")]
        admin_listen: std::net::SocketAddr
    }};
    (@shared data_dir $state:tt) => { settings! { @add $state
        /// Data directory. Created if missing
        #[arg(value_name = "DIR", env = "MINIDYNAMO_DATA_DIR")]
        data_dir: std::path::PathBuf
    }};
    (@shared data_mount $state:tt) => { settings! { @add $state
        /// Refuse to start unless a disk is mounted here and holds --data-dir
        #[arg(value_name = "DIR", env = "MINIDYNAMO_DATA_MOUNT")]
        data_mount: std::path::PathBuf
    }};
    (@shared zone $state:tt) => { settings! { @add $state
        /// Failure zone of this machine, for example its rack or region
        #[arg(value_name = "LABEL", env = "MINIDYNAMO_ZONE")]
        zone: String
    }};
    (@shared min_free_space $state:tt) => { settings! { @add $state
        /// Minimum free disk space, for example 20GiB. Below it, puts are refused and deletes still
        /// work [default: a twentieth of the disk, at most 10GiB]
        #[arg(value_name = "SIZE", env = "MINIDYNAMO_MIN_FREE_SPACE")]
        min_free_space: crate::size::Size
    }};
    (@shared change_log_space $state:tt) => { settings! { @add $state
        /// Disk space for the changes that streams and global indexes need. Beyond it, the oldest
        /// are removed early [default: a quarter of the disk]
        #[arg(value_name = "SIZE", env = "MINIDYNAMO_CHANGE_LOG_SPACE")]
        change_log_space: crate::size::Size
    }};
    (@shared catch_up_space $state:tt) => { settings! { @add $state
        /// Disk space for the writes that another node has missed. Beyond it, that node gets whole
        /// shards again. More space lengthens starts [default: 1/64 of the disk, from 512MiB to 4GiB]
        #[arg(value_name = "SIZE", env = "MINIDYNAMO_CATCH_UP_SPACE")]
        catch_up_space: crate::size::Size
    }};
    (@shared cache_memory $state:tt) => { settings! { @add $state
        /// Memory for cached items, blocks, write buffers and vector codes [default: 40MiB, and an eighth of the
        /// machine's memory above 1GiB]
        #[arg(value_name = "SIZE", env = "MINIDYNAMO_CACHE_MEMORY")]
        cache_memory: crate::size::Size
    }};
    (@shared workers $state:tt) => { settings! { @add $state
        /// Number of threads that run shards [default: one for four cores, at most 8]
        #[arg(value_name = "N", env = "MINIDYNAMO_WORKERS")]
        #[arg(value_parser = crate::number::any::<u32>)]
        workers: u32
    }};
    (@shared backlog_memory $state:tt) => { settings! { @add $state
        /// Memory for writes that wait for the disk. Beyond it, writes are refused [default: 128MiB]
        #[arg(value_name = "SIZE", env = "MINIDYNAMO_BACKLOG_MEMORY")]
        backlog_memory: crate::size::Size
    }};
    (@shared check_files_every $state:tt) => { settings! { @add $state
        /// Check all files of the state store and all stored items this often. 0: never [default: 168h]
        #[arg(value_name = "DURATION", env = "MINIDYNAMO_CHECK_FILES_EVERY")]
        #[arg(value_parser = crate::duration::parse)]
        #[serde(serialize_with = "crate::duration::text::serialize")]
        #[serde(deserialize_with = "crate::duration::text::deserialize_any")]
        check_files_every: std::time::Duration
    }};
    (@shared erase_within $state:tt) => { settings! { @add $state
        /// Remove deleted and overwritten data from the files within this time [default: 30d]
        #[arg(value_name = "DURATION", env = "MINIDYNAMO_ERASE_WITHIN")]
        #[arg(value_parser = crate::duration::parse_positive)]
        #[serde(with = "crate::duration::text")]
        erase_within: std::time::Duration
    }};
    (@shared request_memory $state:tt) => { settings! { @add $state
        /// Memory limit for requests and responses. Requests beyond it are refused. Triggers may take as much again [default: 256MiB]
        #[arg(value_name = "SIZE", env = "MINIDYNAMO_REQUEST_MEMORY")]
        request_memory: crate::size::Size
    }};
    (@shared replace_after $state:tt) => { settings! { @add $state
        /// Replace the replicas of a data node that was away for this long [default: 10m]
        #[arg(value_name = "DURATION", env = "MINIDYNAMO_REPLACE_AFTER")]
        #[arg(value_parser = crate::duration::parse_positive)]
        #[serde(with = "crate::duration::text")]
        replace_after: std::time::Duration
    }};
    (@shared slow_requests $state:tt) => { settings! { @add $state
        /// Log requests for items that take this long, for example 100ms [default: none]
        #[arg(value_name = "DURATION", env = "MINIDYNAMO_SLOW_REQUESTS")]
        #[arg(value_parser = crate::duration::parse_positive)]
        #[serde(with = "crate::duration::text")]
        slow_requests: std::time::Duration
    }};
    (@shared split_size $state:tt) => { settings! { @add $state
        /// Split a shard when its items reach this size. 0: never [default: 2GiB]
        #[arg(value_name = "SIZE", env = "MINIDYNAMO_SPLIT_SIZE")]
        split_size: crate::size::Size
    }};
    (@shared split_load $state:tt) => { settings! { @add $state
        /// Split a shard whose load exceeds this work a second, in the units of `top`. 0: never
        /// [default: 2000, or 0 with --split-size 0]
        #[arg(value_name = "N", env = "MINIDYNAMO_SPLIT_LOAD")]
        #[arg(value_parser = crate::number::any::<u64>)]
        split_load: u64
    }};
    (@shared split_load_after $state:tt) => { settings! { @add $state
        /// How long that load must last [default: 5m]
        #[arg(value_name = "DURATION", env = "MINIDYNAMO_SPLIT_LOAD_AFTER")]
        #[arg(value_parser = crate::duration::parse_positive)]
        #[serde(with = "crate::duration::text")]
        split_load_after: std::time::Duration
    }};

    // These rules move one setting after the other into the list of finished fields.
    (@next $done:tt $(#$own:tt)* $name:ident, $($rest:tt)*) => {
        settings! { @shared $name ($done [$(#$own)*] $($rest)*) }
    };
    (@next $done:tt $(#$own:tt)* $name:ident: $type:ty, $($rest:tt)*) => {
        settings! { @add ($done [$(#$own)*] $($rest)*) $name: $type }
    };
    (@add ([$($done:tt)*] [$($own:tt)*] $($rest:tt)*) $(#$shared:tt)* $name:ident: $type:ty) => {
        settings! { @next [
            $($done)*
            $(#$shared)*
            $($own)*
            #[arg(long, hide_env = true)]
            #[serde(skip_serializing_if = "Option::is_none")]
            pub $name: Option<$type>,
        ] $($rest)* }
    };
    (@next [$($done:tt)*]) => {
        #[derive(Debug, Clone, Default, PartialEq, Eq)]
        #[derive(serde::Serialize, serde::Deserialize, clap::Args)]
        #[serde(deny_unknown_fields, default)]
        pub struct Settings { $($done)* }
    };
    (pub struct Settings { $($settings:tt)* }) => {
        settings! { @next [] $($settings)* }
    };
}

pub(super) use settings;
