//! `report`: collects what a bug report needs. It works best on a server's machine, and also while the
//! cluster is down. What it can't get is listed in `missing.txt`.

mod redact;

use std::fs::OpenOptions;
use std::io::{self, Read as _, Seek as _};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use flate2::write::GzEncoder;

use self::redact::Secrets;
use super::Context;
use crate::client_args::{ClientArgs, OutputFormat};
use crate::config::defaults::ROUTER_ADMIN_LISTEN;
use crate::config::file::File;
use crate::failure::Failure;
use crate::folder::{self, CONFIG, INSTALLED, KEYS, SECRET};
use crate::{moment, output};

/// For each question, unless `--timeout` is given.
const TIMEOUT: Duration = Duration::from_secs(10);
/// So much of the end of a log file is taken.
const LOG_BYTES: u64 = 4 << 20;
/// So many tables are described.
const MOST_TABLES: usize = 50;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The new archive [default: minidynamo-report-TIME.tar.gz]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// The server's configuration file [default: /etc/minidynamo/minidynamo.toml]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Where to get metrics and health [default: as in that file, or 127.0.0.1:7480]
    #[arg(long, value_name = "ADDR", value_parser = crate::config::address::parse)]
    admin: Option<SocketAddr>,
    /// A server's log. May be repeated [default: systemd's journal]
    #[arg(long, value_name = "FILE")]
    log: Vec<PathBuf>,
}

/// The files of the archive.
#[derive(Default)]
struct Report {
    files: Vec<(String, String)>,
    missing: Vec<String>,
}

impl Report {
    fn add(&mut self, name: &str, content: Result<String, impl std::fmt::Display>) {
        match content {
            Ok(text) => self.files.push((name.to_owned(), text)),
            Err(why) => self.missing.push(format!("{name}: {why}")),
        }
    }

    async fn add_cluster(&mut self, client: Result<client::Client, Failure>) {
        // The error could quote a damaged file of keys.
        let Ok(client) = client else {
            return self.add("status", Err("see the error of `minidynamo status`"));
        };
        let mut status = match client.status().await {
            Ok(status) => status,
            Err(error) => return self.add("status", Err(error)),
        };
        redact::status(&mut status);
        self.files
            .push(("status.json".to_owned(), output::json::status(&status)));
        self.files.push((
            "status.txt".to_owned(),
            output::status::cluster(&status, true),
        ));
        self.add(
            "nodes.json",
            client.list_nodes().await.map(|it| output::json::nodes(&it)),
        );
        let list = client.list_tables().await;
        self.add("tables.json", list.as_ref().map(output::json::tables));
        let mut tables = list.unwrap_or_default().tables;
        tables.sort_by_cached_key(|table| status.problems.iter().all(|it| it.table != table.name));
        let described = tables
            .iter()
            .take(MOST_TABLES)
            .map(|it| client.describe_table(&it.name));
        for (table, number) in environment::join_all(described).await.into_iter().zip(1..) {
            self.add(
                &format!("table-{number}.json"),
                table.map(|it| output::json::table(&it)),
            );
        }
    }

    async fn add_process(&mut self, mut admin: SocketAddr, timeout: Duration) {
        if admin.ip().is_unspecified() {
            admin.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        for (name, path) in [
            ("metrics.txt", "metrics"),
            ("health.json", "health/caught-up"),
        ] {
            let get = async {
                let client = reqwest::Client::builder()
                    .no_proxy()
                    .redirect(reqwest::redirect::Policy::none())
                    .timeout(timeout)
                    .build()?;
                client
                    .get(format!("http://{admin}/{path}"))
                    .send()
                    .await?
                    .text()
                    .await
            };
            self.add(name, get.await);
        }
    }

    fn write(&self, out: &Path, secrets: &Secrets) -> io::Result<()> {
        let file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(SECRET)
            .open(out)?;
        let mut archive = tar::Builder::new(GzEncoder::new(file, flate2::Compression::default()));
        let missing = ("missing.txt".to_owned(), self.missing.join("\n"));
        for (name, text) in self.files.iter().chain([&missing]) {
            let (text, mut header) = (secrets.hide(text), tar::Header::new_gnu());
            header.set_size(text.len() as u64);
            header.set_mode(SECRET);
            header.set_mtime(moment::now() / 1000);
            archive.append_data(
                &mut header,
                format!("minidynamo-report/{name}"),
                text.as_bytes(),
            )?;
        }
        archive.into_inner()?.finish()?.sync_all()
    }
}

pub fn run(args: &Args, client: &ClientArgs, build: Option<&str>) -> Result<(), Failure> {
    let (mut report, installed) = (Report::default(), Path::new(INSTALLED));
    let path = args
        .config
        .clone()
        .unwrap_or_else(|| installed.join(CONFIG));
    let file = File::read(&path).ok();
    // In an invalid file, and in its error, a secret can be anywhere.
    let settings = file
        .as_ref()
        .and_then(|_| redact::settings(&folder::read(&path).ok()?));
    report.add(
        CONFIG,
        settings.ok_or(format!("{} can't be read, or is invalid", path.display())),
    );
    let file = file.unwrap_or_default();
    report
        .files
        .push(("machine.txt".to_owned(), machine(build)));
    for (path, number) in args.log.iter().zip(1..) {
        report.add(
            &format!("log-{number}.txt"),
            end_of(path).map(|it| redact::log(&it)),
        );
    }
    for unit in ["minidynamo", "minidynamo-zookeeper"]
        .iter()
        .filter(|_| args.log.is_empty())
    {
        report.add(
            &format!("{unit}.log"),
            journal(unit).map(|it| redact::log(&it)),
        );
    }
    let timeout = client.timeout.unwrap_or(TIMEOUT);
    let admins = [
        args.admin,
        file.server.admin_listen,
        file.router.admin_listen,
        file.dev.admin_listen,
        file.datanode.admin_listen,
    ];
    let admin = admins
        .into_iter()
        .flatten()
        .next()
        .unwrap_or(ROUTER_ADMIN_LISTEN);
    let connected = client.connect().map(|it| it.with_timeout(timeout));
    let questions = async {
        report.add_cluster(connected).await;
        report.add_process(admin, timeout).await;
        Ok(())
    };
    Context::block_on(client, Box::pin(questions).as_mut())?;

    let folders = [
        client.certs.as_deref(),
        file.security.certs.as_deref(),
        Some(installed),
    ];
    let keys = folders
        .into_iter()
        .flatten()
        .map(|it| it.join(KEYS))
        .chain(file.dynamodb.access_keys);
    let secrets = Secrets::collect(keys, &path.with_file_name("environment"));
    let out = args
        .out
        .clone()
        .unwrap_or_else(|| format!("minidynamo-report-{}.tar.gz", moment::now() / 1000).into());
    let shown = out.display().to_string();
    report.write(&out, &secrets).map_err(|error| {
        Failure::new(format!(
            "can't write {shown}: {error}; choose another --out"
        ))
    })?;
    for missing in &report.missing {
        output::remark(&format!("left out {}", secrets.hide(missing)));
    }
    output::remark(
        "it has addresses and the names of tables and keys: read it before you share it",
    );
    output::print(&match client.output {
        OutputFormat::Json => output::json::render(&serde_json::json!({"file": shown})),
        OutputFormat::Text => shown,
    })
}

fn machine(build: Option<&str>) -> String {
    let system = rustix::system::uname();
    let kernel = [system.sysname(), system.release(), system.machine()]
        .map(|it| it.to_string_lossy())
        .join(" ");
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let files = ["/etc/os-release", "/proc/loadavg", "/proc/meminfo"]
        .map(|it| std::fs::read_to_string(it).unwrap_or_default());
    let (build, time) = (
        build.unwrap_or_default(),
        dynamodb::time::utc(moment::now()),
    );
    format!(
        "minidynamo {} {build}\n{time}\n{kernel}, {cores} cores\n\n{}",
        api::RELEASE,
        files.join("\n")
    )
}

fn end_of(log: &Path) -> io::Result<String> {
    let (mut file, mut end) = (std::fs::File::open(log)?, Vec::new());
    if file.metadata()?.len() > LOG_BYTES {
        file.seek(io::SeekFrom::End(-LOG_BYTES.cast_signed()))?;
    }
    file.take(LOG_BYTES).read_to_end(&mut end)?;
    Ok(String::from_utf8_lossy(&end).into_owned())
}

fn journal(unit: &str) -> io::Result<String> {
    // A server's lines have their own times, which show where a message begins.
    let format = if unit == "minidynamo" {
        "--output=cat"
    } else {
        "--output=short-iso"
    };
    let done = Command::new("journalctl")
        .args(["--quiet", format, "--lines=10000", "--unit", unit])
        .output()?;
    if done.stdout.is_empty() {
        return Err(io::Error::other(
            "the journal shows nothing: use sudo, or --log",
        ));
    }
    Ok(String::from_utf8_lossy(&done.stdout).into_owned())
}
