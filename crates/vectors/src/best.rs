//! The results of a search so far.

/// Keeps the values with the lowest costs. Of equal ones, the earlier wins.
#[derive(Debug)]
pub struct Best<T> {
    limit: usize,
    sorted: Vec<(f64, T)>,
}

impl<T> Best<T> {
    /// Keeps up to `limit` values. Meant for small limits.
    pub fn new(limit: usize) -> Self {
        let sorted = Vec::new();
        Self { limit, sorted }
    }

    /// Whether it would keep a value of this cost.
    pub fn wants(&self, cost: f64) -> bool {
        self.sorted.len() < self.limit || self.sorted.last().is_some_and(|last| cost < last.0)
    }

    /// Keeps the value if it is among the best.
    pub fn offer(&mut self, cost: f64, value: T) {
        let at = self.sorted.partition_point(|kept| kept.0 <= cost);
        self.sorted.insert(at, (cost, value));
        self.sorted.truncate(self.limit);
    }

    /// The values with their costs, best first.
    pub fn into_sorted(self) -> Vec<(f64, T)> {
        self.sorted
    }
}
