//! Starts the compared systems and connects the load generator to them.

mod bare;
mod members;
pub(crate) mod ours;
mod service;
mod singles;

use std::path::{Path, PathBuf};

pub(crate) use bare::Bare;
pub(crate) use members::Members;
pub(crate) use ours::{Flags, Ours};
pub(crate) use service::{Security, Service};

use crate::Failure;

/// Creates a directory for a server.
pub(crate) fn make_directory(parent: &Path, name: &str) -> Result<PathBuf, Failure> {
    let path = parent.join(name);
    std::fs::create_dir_all(&path).map_err(Failure::to(format!("make {}", path.display())))?;
    Ok(path)
}
