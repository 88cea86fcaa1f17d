//! How much of its machine a data node uses.

use std::path::Path;

use datanode::SizedStorage;

use crate::failure::Failure;
use crate::size::Size;

/// The caches with which a data node fits into 512 MiB.
const LEAST_CACHES: u64 = 40 << 20;
/// The memory that a server needs without larger caches. They get an eighth of the rest, and leave
/// most of it to the page cache.
const BASE_MEMORY: u64 = 1 << 30;
/// A worker and its applier keep about two cores busy. The network and the store need as many.
const CORES_PER_WORKER: usize = 4;
/// All appliers write to one store, so more of them gain little.
const MOST_WORKERS: usize = 8;

/// What a process may use, within the limits of its container.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Machine {
    cores: usize,
    memory: u64,
}

impl Machine {
    pub(crate) fn this() -> Self {
        Self {
            cores: std::thread::available_parallelism().map_or(1, usize::from),
            memory: memory(Path::new("/"))
                .or_else(|| environment::sysctl("hw.memsize")?.parse().ok())
                .unwrap_or(0),
        }
    }

    /// The share of one of several data nodes.
    pub(crate) fn shared_by(self, nodes: u32) -> Self {
        Self {
            cores: self.cores / nodes.max(1) as usize,
            memory: self.memory / u64::from(nodes.max(1)),
        }
    }

    pub(crate) fn workers(self, given: Option<u32>) -> Result<usize, Failure> {
        match given {
            None => Ok((self.cores / CORES_PER_WORKER).clamp(1, MOST_WORKERS)),
            Some(given @ 1..=64) => Ok(given as usize),
            Some(_) => Err(Failure::usage("--workers must be from 1 to 64")),
        }
    }

    /// How much the searches for expired items read in a second while they find few.
    pub(crate) fn expiry_bytes_per_second(self) -> u32 {
        (2 << 20) * self.cores.clamp(2, 64) as u32
    }

    fn caches(self) -> u64 {
        LEAST_CACHES + self.memory.saturating_sub(BASE_MEMORY) / 8
    }

    /// The part of the caches that the codes of vector indexes may take. Items and blocks each keep
    /// a fifth.
    pub(crate) fn vector_code_bytes(self, caches: Option<Size>) -> u64 {
        caches.map_or_else(|| self.caches(), |Size(bytes)| bytes) / 5 * 3
    }

    pub(crate) fn storage(self, caches: Option<Size>) -> SizedStorage {
        let bytes = caches.map_or_else(|| self.caches(), |Size(bytes)| bytes);
        SizedStorage::with_caches(bytes)
    }
}

/// The machine's memory in bytes, or the lowest limit of the process's control groups. `None` on
/// systems other than Linux.
fn memory(root: &Path) -> Option<u64> {
    let read = |path: &Path| std::fs::read_to_string(root.join(path)).ok();
    let info = read(Path::new("proc/meminfo"))?;
    let total = info
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:"))?;
    let mut least = total
        .split_whitespace()
        .next()?
        .parse::<u64>()
        .ok()?
        .checked_mul(1024)?;
    for line in read(Path::new("proc/self/cgroup"))
        .unwrap_or_default()
        .lines()
    {
        let (mount, files, group) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            [_, "", group] => ("sys/fs/cgroup", &["memory.max", "memory.high"][..], group),
            [_, "memory", group] => (
                "sys/fs/cgroup/memory",
                &["memory.limit_in_bytes"][..],
                group,
            ),
            _ => continue,
        };
        // A container may see only its own group, at the root.
        for group in Path::new(group.trim_start_matches('/')).ancestors() {
            let texts = files
                .iter()
                .filter_map(|file| read(&Path::new(mount).join(group).join(file)));
            least = texts
                .filter_map(|text| text.trim().parse().ok())
                .fold(least, u64::min);
        }
    }
    Some(least)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn caches_and_workers_grow_with_the_machine() {
        for (cores, gib, nodes, workers, mib) in [
            (1, 0, 1, 1, 40),
            (2, 1, 1, 1, 40),
            (8, 17, 1, 2, 2088),
            (8, 3, 3, 1, 40),
            (128, 9, 1, 8, 1064),
        ] {
            let machine = Machine {
                cores,
                memory: gib << 30,
            }
            .shared_by(nodes);
            assert_eq!(
                (machine.workers(None).unwrap(), machine.caches() >> 20),
                (workers, mib)
            );
            assert_eq!(machine.workers(Some(3)).unwrap(), 3);
        }
    }

    #[test]
    fn three_nodes_in_24_gib_each_have_room_for_the_codes_of_a_million_vectors() {
        let (cores, memory) = (2, 24 << 30);
        let machine = Machine { cores, memory }.shared_by(3);
        assert!(machine.vector_code_bytes(None) > 350_000_000);
        assert_eq!(machine.vector_code_bytes(Some(Size(100))), 60);
    }

    #[test]
    fn the_lowest_limit_of_a_container_counts() {
        for (groups, files, expected) in [
            ("0::/", &[("memory.max", "max")][..], 8192),
            ("0::/", &[("memory.max", "5000")], 5000),
            (
                "0::/a/b",
                &[("a/memory.max", "3000"), ("a/b/memory.high", "4000")],
                3000,
            ),
            (
                "5:cpu:/x\n4:memory:/docker/1",
                &[("memory/memory.limit_in_bytes", "2000")],
                2000,
            ),
        ] {
            let root = tempfile::tempdir().unwrap();
            let write = |path: &str, text: &str| {
                let path = root.path().join(path);
                std::fs::create_dir_all(path.parent().unwrap()).unwrap();
                std::fs::write(path, format!("{text}\n")).unwrap();
            };
            write("proc/meminfo", "MemTotal:   8 kB");
            write("proc/self/cgroup", groups);
            for (file, text) in files {
                write(&format!("sys/fs/cgroup/{file}"), text);
            }
            assert_eq!(memory(root.path()), Some(expected), "{groups}");
        }
    }
}
