//! The directory in which commands keep what a later run needs.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

/// `None` if the user has no home.
pub(crate) fn path() -> Option<PathBuf> {
    let variable =
        |name| Some(PathBuf::from(std::env::var_os(name)?)).filter(|it| it.is_absolute());
    let state = variable("XDG_STATE_HOME").or_else(|| Some(variable("HOME")?.join(".local/state")));
    Some(state?.join("minidynamo"))
}

/// Returns its path.
pub(crate) fn create() -> Result<PathBuf, String> {
    const CURE: &str = "set XDG_STATE_HOME to a directory that you can write";
    let path = path().ok_or_else(|| format!("there is no home directory ({CURE})"))?;
    create_private(&path)
        .map_err(|error| format!("can't create {}: {error} ({CURE})", path.display()))?;
    Ok(path)
}

/// Creates a directory and its parents, for their owner only.
pub(crate) fn create_private(path: &Path) -> std::io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}
