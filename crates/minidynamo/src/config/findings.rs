//! Collects what is wrong with a server's settings, so that one correction is enough.
//!
//! A check that fails does not end the reading. It notes its failure, and the
//! reading continues with a stand-in value. No such value takes effect, because a role starts only
//! after `Findings::accept`. A failure that leaves nothing to check, such as a file that is no
//! TOML, still ends the reading.

use crate::failure::Failure;

/// See the [module](self).
#[derive(Debug, Default)]
pub struct Findings {
    /// Each of these keeps the server from starting.
    refusals: Vec<Failure>,
    /// The server only warns of these.
    doubts: Vec<String>,
    /// Whether each refusal gets a line of its own, as with `--check-config`.
    pub(crate) is_list: bool,
}

impl Findings {
    /// The parts of a server check some settings twice, so a repeated refusal counts once.
    fn add(&mut self, failure: Failure) {
        if !self.refusals.contains(&failure) {
            self.refusals.push(failure);
        }
    }

    pub(crate) fn refuse(&mut self, message: impl Into<String>) {
        self.add(Failure::usage(message));
    }

    pub(crate) fn doubt(&mut self, message: String) {
        self.doubts.push(message);
    }

    /// Returns the value of a check, or keeps its failure.
    pub(crate) fn note<T>(&mut self, checked: Result<T, Failure>) -> Option<T> {
        checked.map_err(|failure| self.add(failure)).ok()
    }

    pub(crate) fn has_refusals(&self) -> bool {
        !self.refusals.is_empty()
    }

    /// Fails with all refusals so far.
    pub(crate) fn check(&mut self) -> Result<(), Failure> {
        let refusals = std::mem::take(&mut self.refusals);
        if !self.is_list {
            return Failure::join(refusals);
        }
        for refusal in &refusals {
            refusal.report(false);
        }
        let first = refusals.into_iter().next();
        first.map_or(Ok(()), |it| Err(it.reported()))
    }

    /// Ends the reading: fails with all refusals, or returns the doubts.
    pub(crate) fn accept(&mut self) -> Result<Vec<String>, Failure> {
        self.check()?;
        Ok(std::mem::take(&mut self.doubts))
    }

    /// Runs a role. If a failure ends its reading early, the earlier refusals are named too.
    pub(crate) fn run(
        mut self,
        role: impl FnOnce(&mut Self) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let ended = role(&mut self);
        if !self.has_refusals() {
            return ended;
        }
        self.note(ended);
        self.check()
    }

    #[cfg(test)]
    pub(crate) fn refusals(&self) -> Vec<&str> {
        self.refusals.iter().map(|it| it.message.as_str()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_that_ends_the_reading_hides_no_earlier_one() {
        let ended = Findings::default().run(|findings| {
            findings.refuse("first");
            findings.refuse("first");
            Err(Failure::new("last"))
        });
        assert_eq!(ended, Err(Failure::usage("first; last")));
    }
}
