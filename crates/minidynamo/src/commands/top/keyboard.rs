//! Waits for the key `q`, and leaves the terminal as it was.
//!
//! A terminal passes a key on without Enter only outside its canonical mode. That setting outlives
//! the process, so this module catches the signals that would end or suspend the process, and
//! restores the setting first.

use std::io::stdin;
use std::time::Duration;

use rustix::process::{Signal, getpgrp, getpid, kill_process};
use rustix::termios::{
    LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcgetpgrp, tcsetattr,
};
use tokio::signal::unix::{self, SignalKind};

use crate::failure::Failure;

/// Polling also notices when the shell has brought the process back to the foreground.
const POLL: Duration = Duration::from_millis(50);
const ENDING: [Signal; 4] = [Signal::INT, Signal::TERM, Signal::HUP, Signal::QUIT];

/// Standard input. Dropping it restores the terminal.
pub(super) struct Keyboard {
    /// The user's settings, while ours are in force.
    original: Option<Termios>,
    ending: Vec<(Signal, unix::Signal)>,
    suspend: unix::Signal,
}

impl Keyboard {
    pub(super) fn new() -> Result<Self, Failure> {
        let catch = |signal: Signal| {
            unix::signal(SignalKind::from_raw(signal.as_raw()))
                .map_err(|error| Failure::new(format!("can't handle signals: {error}")))
        };
        let ending = ENDING.map(|signal| catch(signal).map(|caught| (signal, caught)));
        Ok(Self {
            original: None,
            ending: ending.into_iter().collect::<Result<_, _>>()?,
            suspend: catch(Signal::TSTP)?,
        })
    }

    /// Returns at `q`. A signal gives the exit code that shells report for a process that it kills.
    pub(super) async fn until_quit(&mut self) -> Result<(), Failure> {
        // Standard input may be no terminal. Then only a signal ends the wait.
        while !self.has_quit().unwrap_or(false) {
            let ending = self.ending.iter_mut().map(|(signal, caught)| {
                Box::pin(async move {
                    caught.recv().await;
                    signal.as_raw()
                })
            });
            let is_suspended = tokio::select! {
                (number, ..) = futures::future::select_all(ending) => {
                    return Err(Failure { exit: 128 + number as u8, ..Failure::new("") });
                }
                _ = self.suspend.recv() => true,
                () = tokio::time::sleep(POLL) => false,
            };
            if is_suspended {
                self.restore();
                // Like SIGTSTP, and unlike SIGSTOP, it stops the process only if a shell can resume it.
                let _ = kill_process(getpid(), Signal::TTIN);
            }
        }
        Ok(())
    }

    /// Reads what the user has typed, without waiting.
    fn has_quit(&mut self) -> rustix::io::Result<bool> {
        if is_in_background() {
            return Ok(false);
        }
        let mut settings = tcgetattr(stdin())?;
        if self.original.is_none() || settings.local_modes.contains(LocalModes::ICANON) {
            self.original = Some(settings.clone());
            settings.local_modes -= LocalModes::ICANON | LocalModes::ECHO;
            settings.special_codes[SpecialCodeIndex::VMIN] = 0;
            settings.special_codes[SpecialCodeIndex::VTIME] = 0;
            tcsetattr(stdin(), OptionalActions::Now, &settings)?;
        }
        // One byte at a time, so that the shell gets what follows the `q`.
        let mut key = [0_u8];
        while rustix::io::read(stdin(), &mut key[..])? == 1 {
            if key[0].eq_ignore_ascii_case(&b'q') {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn restore(&mut self) {
        if let Some(original) = self.original.take().filter(|_| !is_in_background()) {
            // It fails only if the terminal is gone.
            let _ = tcsetattr(stdin(), OptionalActions::Now, &original);
        }
    }
}

impl Drop for Keyboard {
    fn drop(&mut self) {
        self.restore();
    }
}

/// The terminal then belongs to another job, and would stop a process that reads or changes it.
fn is_in_background() -> bool {
    tcgetpgrp(stdin()).is_ok_and(|group| group != getpgrp())
}
