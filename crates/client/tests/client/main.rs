//! Tests of the client against scripted routers.
#![allow(clippy::unwrap_used, clippy::expect_used, missing_docs)]

mod fake;
mod retries;
mod streams;
mod transactions;
