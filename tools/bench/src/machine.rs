//! Describes the machine and the compared versions.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde::Serialize;

use crate::options::Places;

#[derive(Debug, Clone, Serialize)]
pub struct Machine {
    /// The number of processors that this process may use.
    pub cores: usize,
    /// The model name of the first processor.
    pub processor: String,
    /// The size of the memory, in MiB.
    pub memory_mib: u64,
    /// The release of the Linux kernel.
    pub kernel: String,
    /// The file system of the servers' data.
    pub filesystem: String,
    /// The load average of the minute before the comparison.
    pub load_before: f64,
}

/// The versions of the compared systems.
#[derive(Debug, Clone, Serialize)]
pub struct Versions {
    /// The output of `minidynamo --version`.
    pub minidynamo: String,
    /// The commit of the sources.
    pub commit: String,
    /// The output of `etcd --version`.
    pub etcd: String,
    /// The output of `dynoxide --version`.
    pub emulator: String,
    /// The output of `nginx -v`.
    pub nginx: String,
    /// The output of `redis-server --version`.
    pub redis: String,
    /// The version of Debian's package with ZooKeeper's class files.
    pub zookeeper: String,
}

impl Machine {
    /// Describes this machine. `directory` is the location of the servers' data.
    pub fn read(directory: &Path) -> Self {
        let file = |path| fs::read_to_string(path).unwrap_or_default();
        let directory = fs::canonicalize(directory).unwrap_or_else(|_| directory.to_owned());
        Self {
            cores: std::thread::available_parallelism().map_or(1, usize::from),
            processor: field(&file("/proc/cpuinfo"), "model name").unwrap_or_else(unknown),
            memory_mib: kibibytes(&file("/proc/meminfo"), "MemTotal") / 1024,
            kernel: file("/proc/sys/kernel/osrelease").trim().to_owned(),
            filesystem: filesystem(&file("/proc/mounts"), &directory).unwrap_or_else(unknown),
            load_before: load_average(&file("/proc/loadavg")),
        }
    }

    /// Whether the file system is in memory. Syncs cost nothing there, so a comparison would be
    /// meaningless.
    pub(crate) fn is_in_memory(&self) -> bool {
        ["tmpfs", "ramfs"].contains(&&*self.filesystem)
    }
}

impl Versions {
    /// Asks the programs for their versions.
    pub fn read(places: &Places) -> Self {
        let say = |program: &Path, arguments: &[&str]| {
            first_line(program, arguments).unwrap_or_else(unknown)
        };
        let package = ["--show", "--showformat=${Version}", "libzookeeper-java"];
        Self {
            minidynamo: say(&places.minidynamo, &["--version"]),
            commit: say(Path::new("git"), &["describe", "--always", "--dirty"]),
            etcd: say(&places.etcd, &["--version"]),
            emulator: say(&places.emulator, &["--version"]),
            nginx: say(&places.nginx, &["-v"]),
            redis: say(&places.redis, &["--version"]),
            zookeeper: say(Path::new("dpkg-query"), &package),
        }
    }
}

/// The current time in UTC, in ISO 8601 format.
pub fn now() -> String {
    let format = ["-u", "+%Y-%m-%dT%H:%M:%SZ"];
    first_line(Path::new("date"), &format).unwrap_or_else(unknown)
}

fn unknown() -> String {
    "unknown".to_owned()
}

/// The first line of a program's output, if the program succeeds.
fn first_line(program: &Path, arguments: &[&str]) -> Option<String> {
    let output = Command::new(program).args(arguments).output().ok()?;
    let text = [output.stdout, output.stderr].concat();
    let text = String::from_utf8_lossy(&text);
    let line = text.lines().next().filter(|_| output.status.success())?;
    Some(line.trim().to_owned())
}

/// The value of a line `name : value` in a file of `/proc`.
fn field(text: &str, name: &str) -> Option<String> {
    let fields = text.lines().filter_map(|line| line.split_once(':'));
    let (_, value) = fields.into_iter().find(|(key, _)| key.trim() == name)?;
    Some(value.trim().to_owned())
}

fn kibibytes(text: &str, name: &str) -> u64 {
    let value = field(text, name);
    let value = value.and_then(|value| value.strip_suffix("kB")?.trim().parse().ok());
    value.unwrap_or_default()
}

fn load_average(text: &str) -> f64 {
    let first = text.split_whitespace().next();
    first.and_then(|load| load.parse().ok()).unwrap_or_default()
}

/// The type of the file system that contains a directory, from the longest matching mount point.
fn filesystem(mounts: &str, directory: &Path) -> Option<String> {
    let mounts = mounts.lines().filter_map(|line| {
        let mut fields = line.split_whitespace().skip(1);
        Some((Path::new(fields.next()?), fields.next()?))
    });
    let above = mounts.filter(|(point, _)| directory.starts_with(point));
    let nearest = above.max_by_key(|(point, _)| point.components().count());
    nearest.map(|(_, kind)| kind.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_proc_are_read() {
        let cpuinfo = "processor\t: 0\nmodel name\t: A: fast one\n\nprocessor\t: 1\n";
        assert_eq!(field(cpuinfo, "model name").unwrap(), "A: fast one");
        assert_eq!(field(cpuinfo, "bogomips"), None);
        assert_eq!(
            kibibytes("MemFree: 1 kB\nMemTotal:  2048 kB\n", "MemTotal"),
            2048
        );
        assert_eq!(kibibytes("", "MemTotal"), 0);
        assert!((load_average("0.52 0.58 0.59 1/467 12") - 0.52).abs() < 1e-9);
    }

    #[test]
    fn a_directory_lies_in_its_nearest_mount() {
        let mounts = "/dev/vda / ext4 rw 0 0\ntmpfs /tmp tmpfs rw 0 0\nx /tmpfoo xfs rw 0 0\n";
        let of = |path| filesystem(mounts, Path::new(path)).unwrap();
        assert_eq!(of("/tmp/compare"), "tmpfs");
        assert_eq!(of("/tmp"), "tmpfs");
        assert_eq!(of("/tmpfoo/a"), "xfs");
        assert_eq!(of("/var/tmp"), "ext4");
        assert_eq!(filesystem("", Path::new("/")), None);
    }

    #[test]
    fn a_program_is_asked_for_a_line() {
        assert_eq!(first_line(Path::new("echo"), &["a"]).unwrap(), "a");
        assert_eq!(first_line(Path::new("/nonexistent"), &[]), None);
        assert_eq!(first_line(Path::new("false"), &[]), None);
        let now = now();
        assert!(now.len() == 20 && now.ends_with('Z'), "{now}");
    }
}
