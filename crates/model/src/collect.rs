//! Fills maps and sets without adding to the time of the build.

/// `collect` for a `BTreeMap` or a `BTreeSet` outside the path of a request.
pub trait CollectTree: Iterator + Sized {
    /// Inserts the items one by one. Of equal keys, the last value stays.
    ///
    /// `collect` sorts them first, and each call site compiles a sort of its own.
    fn collect_tree<T: Default + Extend<Self::Item>>(self) -> T {
        let mut tree = T::default();
        tree.extend(self);
        tree
    }
}

impl<I: Iterator> CollectTree for I {}
