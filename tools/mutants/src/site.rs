//! The macro that marks the place of a [mutant](https://en.wikipedia.org/wiki/Mutation_testing) in
//! product code.
//!
//! This file belongs to the crate `mutants`. Each crate with mutants includes it by its path,
//! because importing the macro would make `mutants` a dependency of the product.

/// Whether this mutant is active. The crate `catalogue` describes it.
#[cfg(feature = "mutants")]
macro_rules! mutant {
    ($name:ident) => {
        mutants::is_active(mutants::Mutant(stringify!($name)))
    };
}

/// Always false without the feature `mutants`, so that no code is generated.
#[cfg(not(feature = "mutants"))]
macro_rules! mutant {
    ($name:ident) => {
        false
    };
}
