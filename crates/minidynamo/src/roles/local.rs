//! `minidynamo local`: a preset of [`dev`] that replaces DynamoDB Local.
//!
//! It has one data node, one shard for each table, and small files and buffers. Items expire at
//! once, because one machine has no clocks that could differ.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use datanode::{SizedStorage, Tuning};
use router::{DynamoDb, Sources};

use super::dev;
use super::plan::{Data, FREE_BYTES_FOR_TESTS, Plan};
use super::security::Security;
use super::takeover::Takeover;
use super::{directory, exposure, ports};
use crate::config::datanode::erase_within_millis;
use crate::config::defaults::FREE_PORT;
use crate::config::findings::Findings;
use crate::config::local::Args;
use crate::config::machine::Machine;
use crate::config::triggers::Sections;
use crate::config::{compatibility, dynamodb};
use crate::failure::Failure;

const MIB: u64 = 1 << 20;

/// Runs the database until a signal ends it.
pub fn run(args: &Args, findings: &mut Findings) -> Result<(), Failure> {
    findings.check()?;
    let data = data(args)?;
    let host = if args.insecure_listen {
        Ipv4Addr::UNSPECIFIED
    } else {
        Ipv4Addr::LOCALHOST
    };
    let listen = SocketAddr::from((host, args.port));
    check_port(listen)?;
    let level = compatibility::level()?;
    // Here `--insecure-listen` only chooses the address, so `--certs` stays strict.
    let access = dynamodb::Settings {
        insecure_listen: Some(args.insecure_listen && args.security.certs.is_none()),
        ..dynamodb::Settings::default()
    };
    let plan = Plan {
        nodes: 1,
        routers: 1,
        data,
        level,
        seed: args.seed.clone(),
        parameters: args.parameter.clone(),
        skips_invalid_items: args.skip_invalid_items,
        interrupted_seed: args.interrupted_seed,
        replaces_jar: args.jar.is_some(),
        zookeeper: None,
        listen: FREE_PORT,
        dynamodb: Some(DynamoDb {
            default_shards: Some(1),
            sources: Sources {
                any_host: args.insecure_listen,
                pages: args.cors.clone(),
            },
            is_local: true,
            ..DynamoDb::new(listen)
        }),
        security: Arc::new(Security::new(
            &args.security,
            &access,
            &args.backup,
            findings,
        )),
        stores: args.backup.open()?,
        functions: args.triggers.open_for_development(
            Sections::new(),
            &args.seed,
            &args.parameter,
            false,
        )?,
        controls: Some(
            args.tests
                .settings(!args.in_memory, &args.seed, &args.parameter),
        ),
        fresh_index_reads: true,
        stream_shard_age: dynamodb::stream_shard_age(args.stream_shard_age)?,
        recent_writes: Some(1 << 14),
        split_bytes: 0,
        split_by_load: router::SplitByLoad::OFF,
        slow_requests: args.slow_requests,
        storage: Arc::new(SizedStorage::small()),
        segment_bytes: MIB / 2,
        min_free_bytes: Some(FREE_BYTES_FOR_TESTS),
        most_default_free_bytes: FREE_BYTES_FOR_TESTS,
        tuning: Tuning {
            group_log_bytes: MIB,
            // No flag raises it, and only searches take this memory.
            vector_code_bytes: Machine::this().vector_code_bytes(None).max(512 * MIB),
            store_persist_interval_millis: 250,
            erase_within_millis: erase_within_millis(args.erase_within)?,
            expiry_delay_millis: 0,
            expiry_pause_millis: 200,
            expiry_bytes_per_second: 256 << 20,
            ..Tuning::default()
        },
    };
    findings.note(exposure::check(&plan.listeners(), &plan.security));
    let doubts = findings.accept()?;
    let takeover = Takeover::of(args, &plan.data);
    dev::serve(plan, takeover, args.log.clone(), doubts, FREE_PORT)
}

fn data(args: &Args) -> Result<Data, Failure> {
    match (args.in_memory, &args.db_path) {
        (true, Some(_)) => Err(Failure::usage(
            "-inMemory keeps nothing, and -dbPath keeps the data in a directory: give only one of them",
        )),
        (true, None) => Ok(Data::Memory),
        (false, given) => {
            let default = || PathBuf::from(format!("minidynamo-local-{}", args.port));
            let path = given.clone().unwrap_or_else(default);
            check_directory(&path)?;
            Ok(Data::Directory {
                path,
                flag: "-dbPath",
            })
        }
    }
}

/// Refuses a directory with tables that `local` would not show.
fn check_directory(path: &Path) -> Result<(), Failure> {
    let shown = path.display();
    if directory::node(path, 2).is_dir() {
        return Err(Failure::usage(format!(
            "{shown} has the data of several data nodes: start that with `minidynamo dev`, or choose \
             another -dbPath"
        )));
    }
    Ok(())
}

/// Finds a problem with the port before a directory is created for it.
fn check_port(listen: SocketAddr) -> Result<(), Failure> {
    let port = listen.port();
    if ports::taken(&[listen], FREE_PORT).is_some() {
        let free = ports::free_from(listen);
        return Err(Failure::new(format!(
            "port {port} is in use: end the program that has it, or choose another, such as -port {free}"
        )));
    }
    TcpListener::bind(listen).map(drop).map_err(|error| {
        Failure::new(format!(
            "can't listen on port {port}: {error}; choose another -port"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_directories_with_tables_that_would_be_missing_are_refused() {
        for (entry, is_refused) in [("node-2", true), ("node-1", false)] {
            let directory = tempfile::tempdir().unwrap();
            std::fs::create_dir(directory.path().join(entry)).unwrap();
            assert_eq!(
                check_directory(directory.path()).is_err(),
                is_refused,
                "{entry}"
            );
        }
    }
}
