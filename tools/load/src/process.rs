//! Reads the CPU time of this machine's processes from `/proc`.

use std::fs;
use std::io;
use std::time::Duration;

/// The CPU time that each process has used since it started, over all threads.
pub(crate) fn cpu(pids: &[u32]) -> io::Result<Vec<Duration>> {
    pids.iter().map(|&pid| cpu_of(pid)).collect()
}

fn cpu_of(process: u32) -> io::Result<Duration> {
    let path = format!("/proc/{process}/stat");
    let text = fs::read_to_string(&path)
        .map_err(|error| io::Error::new(error.kind(), format!("{path}: {error}")))?;
    let ticks = process_ticks(&text).ok_or_else(|| unreadable(&path))?;
    Ok(duration(ticks))
}

fn unreadable(path: &str) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("{path} is not of the form that proc(5) describes"),
    )
}

fn duration(ticks: u64) -> Duration {
    Duration::from_secs_f64(ticks as f64 / rustix::param::clock_ticks_per_second() as f64)
}

/// Reads `utime` and `stime`, the fields 14 and 15. The second field is the name in parentheses and
/// may contain any character.
fn process_ticks(stat: &str) -> Option<u64> {
    let (_, fields) = stat.rsplit_once(')')?;
    let mut fields = fields.split_ascii_whitespace().skip(11);
    let user: u64 = fields.next()?.parse().ok()?;
    let system: u64 = fields.next()?.parse().ok()?;
    Some(user + system)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_of_a_process_is_read_behind_whatever_name_it_has() {
        let stat = "4711 (a) R 1 (b) S 1 4711 4711 0 -1 4194560 12 0 0 0 250 31 7 8 20 0 3 0 99";
        assert_eq!(process_ticks(stat), Some(281));
        assert_eq!(process_ticks("4711 (etcd) S 1 2 3"), None);
        assert_eq!(process_ticks(""), None);
    }

    #[test]
    fn the_time_of_this_process_grows() {
        let id = std::process::id();
        let before = cpu(&[id]).unwrap();
        let begin = std::time::Instant::now();
        while cpu(&[id]).unwrap() <= before {
            assert!(begin.elapsed() < Duration::from_secs(60));
        }
    }

    #[test]
    fn a_process_that_is_not_there_is_an_error_that_names_it() {
        // Larger than any process id on Linux.
        let error = cpu(&[4_194_305]).unwrap_err();
        assert!(error.to_string().contains("4194305"), "{error}");
    }
}
