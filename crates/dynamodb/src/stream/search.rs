//! Finds the place of a time in a shard's change log, by bisection. The times of the changes rise
//! with their positions.

/// The search for the last change before a time. The router reads the time at
/// [`next_position`](Self::next_position) until there is none.
#[derive(Debug)]
pub struct TimeSearch {
    millis: u64,
    /// The changes up to this position are older, or trimmed.
    low: u64,
    /// The changes after this position are not older.
    high: u64,
    /// The last older change so far. `None` if the shard has none left.
    pub(super) older: Option<u64>,
}

impl TimeSearch {
    /// Searches the changes after the position `after`, up to `last`.
    pub(super) fn new(millis: u64, after: u64, last: u64) -> Self {
        Self {
            millis,
            low: after,
            high: last,
            older: None,
        }
    }

    /// The position of the change to read. `None` if the search has ended.
    pub fn next_position(&self) -> Option<u64> {
        (self.low < self.high).then(|| self.low.midpoint(self.high) + 1)
    }

    /// Takes the time of that change. `None` if the shard has trimmed it meanwhile.
    pub fn narrow(&mut self, position: u64, millis: Option<u64>) {
        if millis >= Some(self.millis) {
            self.high = position - 1;
        } else {
            self.low = position;
            self.older = millis.and(Some(position));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_finds_the_last_older_change_that_is_not_trimmed() {
        let times = [1, 3, 3, 3, 4, 7, 7];
        for last in 0..=7 {
            for trimmed in 0..=last {
                let time = |at: u64| (at > trimmed).then(|| times[at as usize - 1]);
                for millis in 0..9 {
                    let (mut search, mut reads) = (TimeSearch::new(millis, 0, last), 0);
                    while let Some(position) = search.next_position() {
                        search.narrow(position, time(position));
                        reads += 1;
                    }
                    let expected = (1..=last).rfind(|at| time(*at).is_some_and(|it| it < millis));
                    assert_eq!(search.older, expected, "{last} {trimmed} {millis}");
                    assert!(reads <= 3);
                }
            }
        }
    }
}
