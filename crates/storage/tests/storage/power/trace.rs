//! Records the system calls of a child process with `strace`.
//!
//! A preloaded library would miss some: `rustix` calls the kernel without the C library, and
//! `tempfile` renames with it.

use std::collections::HashMap;
use std::path::Path;
use std::process::Command;

/// The calls that change files, or the position in one. A name after `?` is missing on some
/// processors. `readlinkat` carries [marks](mark).
const CALLS: &str = "openat,close,fcntl,read,lseek,write,pwrite64,ftruncate,fallocate,fsync,\
    fdatasync,?rename,?renameat,renameat2,?unlink,unlinkat,?mkdir,mkdirat,?rmdir,readlinkat";
const MARK: &str = "/mark of the test/";
/// The name of a sync that has failed. No other failed call has an effect.
pub(super) const FAILED_SYNC: &str = "failed";

/// A system call that has succeeded, or the beginning of any call.
pub(super) struct Call {
    pub(super) thread: u32,
    pub(super) name: String,
    /// The bytes of strings, and the text of all others. A beginning may lack the last ones.
    pub(super) arguments: Vec<Vec<u8>>,
    /// `None` for a beginning.
    pub(super) result: Option<usize>,
}

impl Call {
    pub(super) fn text(&self, argument: usize) -> &str {
        std::str::from_utf8(&self.arguments[argument]).unwrap()
    }

    pub(super) fn number(&self, argument: usize) -> usize {
        number(self.text(argument)).unwrap()
    }

    /// The text that the child gave to [`mark`].
    pub(super) fn mark(&self) -> Option<&str> {
        let path = (self.name == "readlinkat").then(|| self.text(1))?;
        path.strip_prefix(MARK)
    }
}

/// Puts a text into the recording of this process. It needs no write, because those may fail.
pub(super) fn mark(text: &str) {
    rustix::fs::readlink(format!("{MARK}{text}"), Vec::new()).unwrap_err();
}

/// A command that runs an ignored test of this binary, and records it in `file`.
///
/// `fault` is an expression for `strace --inject`.
pub(super) fn command(test: &str, file: &Path, fault: Option<&str>) -> Command {
    let mut command = Command::new("strace");
    command
        .args(["-f", "--seccomp-bpf", "-qq", "-xx", "-s", "100000000"])
        .args(["--signal=none", "--raw=read", &format!("--trace={CALLS}")])
        .args(fault.map(|fault| format!("--inject={fault}")))
        .arg("-o")
        .arg(file)
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", test, "--ignored", "--test-threads=2"]);
    command
}

/// The calls of a recording, in the order of their ends.
///
/// A sync covers only what was complete when it began, and a descriptor is free before its `close`
/// ends. So these calls also appear where they begin. Marks appear only there.
pub(super) fn parse(recording: &str) -> Vec<Call> {
    let mut calls = Vec::new();
    // The first halves of calls that were interrupted by the line of another thread.
    let mut unfinished = HashMap::new();
    for line in recording.lines() {
        let (thread, line) = line.split_once(' ').unwrap();
        let (thread, line) = (thread.parse().unwrap(), line.trim_start());
        if let Some(resumed) = line.strip_prefix("<... ") {
            if let Some(first) = unfinished.remove(&thread) {
                let (_, second) = resumed.split_once('>').unwrap();
                calls.extend(end(thread, &format!("{first}{second}")));
            }
        } else if let Some(first) = line.strip_suffix(" <unfinished ...>") {
            calls.extend(beginning(thread, first));
            unfinished.insert(thread, first);
        } else {
            calls.extend(beginning(thread, line));
            calls.extend(end(thread, line));
        }
    }
    calls
}

fn beginning(thread: u32, line: &str) -> Option<Call> {
    let (name, rest) = line.split_once('(')?;
    let counts = matches!(name, "fsync" | "fdatasync" | "close" | "readlinkat");
    counts.then(|| call(thread, name, rest, None))
}

fn end(thread: u32, line: &str) -> Option<Call> {
    let (line, result) = line.rsplit_once('=')?;
    let (name, rest) = line.split_once('(')?;
    let result = result.split_whitespace().next()?;
    if name.ends_with("sync") && result == "-1" {
        return Some(call(thread, FAILED_SYNC, rest, Some(0)));
    }
    let result = number(result)?;
    Some(call(thread, name, rest, Some(result)))
}

fn call(thread: u32, name: &str, rest: &str, result: Option<usize>) -> Call {
    let list = rest.split_once(')').map_or(rest, |(list, _)| list);
    Call {
        thread,
        name: name.to_owned(),
        arguments: list.split(',').map(|it| argument(it.trim())).collect(),
        result,
    }
}

/// `-xx` prints every byte of a string as `\x2f`.
fn argument(text: &str) -> Vec<u8> {
    let [b'"', escaped @ .., b'"'] = text.as_bytes() else {
        return text.into();
    };
    let digit = |digit: u8| (digit & 15) + 9 * (digit >> 6);
    let bytes = escaped.as_chunks::<4>().0.iter();
    bytes.map(|it| digit(it[2]) << 4 | digit(it[3])).collect()
}

fn number(text: &str) -> Option<usize> {
    match text.strip_prefix("0x") {
        Some(digits) => usize::from_str_radix(digits, 16).ok(),
        None => text.parse().ok(),
    }
}
