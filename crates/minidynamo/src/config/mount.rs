//! `--data-mount`. Without its disk, a node would start empty, and fill the root disk.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Component, Path};

use crate::failure::Failure;

/// Fails unless the data directory is on a file system that is mounted at `mount`.
pub(crate) fn check(mount: Option<&Path>, data_dir: Option<&Path>) -> Result<(), Failure> {
    let Some(mount) = mount else { return Ok(()) };
    let data_dir = data_dir.ok_or_else(|| Failure::usage("--data-mount needs --data-dir"))?;
    examine(mount, data_dir)
        .map_err(|why| Failure::new(format!("--data-mount {}: {why}", mount.display())))
}

fn examine(mount: &Path, data_dir: &Path) -> io::Result<()> {
    let mount = mount.canonicalize()?;
    // The list of mounts would not do, because systemd binds a service's directories to themselves.
    if let Some(parent) = mount.parent()
        && parent.metadata()?.dev() == mount.metadata()?.dev()
    {
        return Err(io::Error::other("no disk is mounted there: mount it"));
    }
    let data_dir = std::path::absolute(data_dir)?;
    let is_inside = data_dir.ancestors().find_map(|it| {
        let mut missing = data_dir.strip_prefix(it).ok()?.components();
        Some(
            it.canonicalize().ok()?.starts_with(&mount)
                && missing.all(|it| it != Component::ParentDir),
        )
    });
    if is_inside != Some(true) {
        return Err(io::Error::other(format!(
            "--data-dir {} is outside it: correct one of them",
            data_dir.display()
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_data_must_be_below_a_mounted_disk() {
        let said = |mount: &str, data: &str| {
            check(Some(mount.as_ref()), Some(data.as_ref()))
                .err()
                .map(|it| it.message)
        };
        assert_eq!(said("/dev/", "/dev/not/yet"), None);
        let plain = tempfile::tempdir().unwrap();
        let plain = plain.path().to_str().unwrap();
        for (mount, data, why) in [
            (plain, plain, "no disk"),
            ("/dev/none", "/dev/none", "No such"),
            ("/dev", "/devices", "outside"),
            ("/dev", "/dev/new/../../data", "outside"),
        ] {
            assert!(said(mount, data).unwrap().contains(why), "{data}");
        }
    }
}
