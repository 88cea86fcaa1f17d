//! The simulated ensemble: it passes the conformance suite, every fault happens and is counted, and
//! no fault violates the contract.

mod conformance;
mod contract;
mod driver;
mod faults;
mod obstacles;
