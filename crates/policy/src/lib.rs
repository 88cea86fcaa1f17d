//! Evaluates the policies of IAM. No I/O.

#![warn(missing_docs)]

#[macro_use]
#[path = "../../../tools/mutants/src/site.rs"]
mod mutant;
