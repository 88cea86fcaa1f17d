//! Ends this process with its parent, so that a killed test runner leaves no server behind.
//!
//! The parent names itself, because it may have ended before this process can ask for it. Polling
//! works on every system. Linux's `PR_SET_PDEATHSIG` would also fire at the end of the parent's
//! thread that started this process.

use std::time::Duration;

use rustix::process::{Pid, Signal, getpid, getppid, kill_process};

use crate::failure::Failure;

const VARIABLE: &str = "MINIDYNAMO_PARENT_PID";
const POLL: Duration = Duration::from_millis(100);

/// Sends SIGTERM to this process once the process that [`VARIABLE`] names is not its parent.
pub(crate) fn watch() -> Result<(), Failure> {
    let Some(value) = std::env::var_os(VARIABLE).filter(|it| !it.is_empty()) else {
        return Ok(());
    };
    let value = value.to_string_lossy();
    let number = value.parse().ok().filter(|number| *number > 0);
    let parent = number.and_then(Pid::from_raw).ok_or_else(|| {
        Failure::usage(format!(
            "{VARIABLE} is {value:?}: set it to the id of the parent process, or unset it"
        ))
    })?;
    let watch = move || {
        while getppid() == Some(parent) {
            std::thread::sleep(POLL);
        }
        // A process may always signal itself.
        let _ = kill_process(getpid(), Signal::TERM);
    };
    let thread = std::thread::Builder::new().name("parent".to_owned());
    let started = thread.spawn(watch).map(drop);
    started.map_err(|error| Failure::new(format!("can't watch the parent process: {error}")))
}
