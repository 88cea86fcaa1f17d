//! Evaluates the policies of IAM. No I/O.
//!
//! A policy is a list of statements. A statement applies to a request if its actions, its
//! resources and all its conditions match. A Deny that applies wins. Otherwise an Allow must apply.
//!
//! [`Policy::parse`] reads a document once, and refuses what it could not evaluate fully.
//! [`Policies`] holds the documents of one caller, and decides. The caller supplies the facts of a
//! request in a [`Context`]: this crate knows nothing of DynamoDB's requests.

#![warn(missing_docs)]

#[macro_use]
#[path = "../../../tools/mutants/src/site.rs"]
mod mutant;

mod action;
mod arn;
mod condition;
mod context;
mod decide;
mod document;
mod gaps;
mod json;
mod key;
mod misspelt;
mod pattern;
mod principal;
mod scalar;
mod scope;
mod statement;
#[cfg(test)]
mod tests;

pub use context::Context;
pub use decide::{Decision, Policies, Request, Source};
pub use document::{Invalid, Kind, MAX_POLICY_BYTES, Policy};
pub use key::TRUST_CLAIMS;
pub use pattern::matches_wildcards;
pub use principal::Who;
pub use scope::Scope;
