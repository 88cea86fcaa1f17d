//! Explains why a statement has failed.

use std::io;
use std::ops::Range;

use super::advice;
use crate::failure::Failure;
use crate::output::{self, fit};

/// The failure of a statement.
pub(super) struct Mistake {
    pub(super) failure: Failure,
    /// The characters that the router blames.
    place: Option<Range<usize>>,
    advice: Option<String>,
}

impl From<Failure> for Mistake {
    fn from(failure: Failure) -> Self {
        Self {
            failure,
            place: None,
            advice: None,
        }
    }
}

impl Mistake {
    pub(super) fn new(failure: Failure, statement: &str) -> Self {
        let detail = |name: &str| failure.details.get(name)?.parse::<usize>().ok();
        let place = detail("start")
            .zip(detail("end"))
            .map(|(start, end)| start..end);
        let advice = advice::for_failure(&failure, statement);
        Self {
            failure,
            place,
            advice,
        }
    }

    /// A terminal gets the error at once, with the mark and the advice on lines of their own. Scripts
    /// get one line, which ends with the advice.
    pub(super) fn explain(self, statement: &str, is_json: bool) -> Failure {
        let failure = self.failure;
        let Some(width) = fit::width_of(io::stderr()).filter(|_| !is_json) else {
            return match self.advice {
                Some(advice) => failure.with_advice(&advice),
                None => failure,
            };
        };
        let failure = failure.without_codes();
        failure.report(false);
        if let Some(place) = &self.place {
            output::remark(&fit::marked(statement, place, width));
        }
        if let Some(advice) = self.advice {
            output::remark(&format!("hint: {advice}"));
        }
        failure.reported()
    }
}
