//! Finds, locks and copies the directories of data nodes. Nothing here writes to them.

use std::fs::{self, File, TryLockError};
use std::io::{self, Read as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use model::{ClusterId, NodeId};
use serde::Deserialize;

use crate::Error;

const IDENTITY: &str = "identity.json";
/// Files are copied in parts of this size. Parts with only zeros take no space in the copy.
const CHUNK_BYTES: usize = 256 << 10;

#[derive(Deserialize)]
struct Identity {
    format: u32,
    node: NodeId,
    cluster: Option<ClusterId>,
}

/// The directory of a data node. No node can start on it while this exists.
pub(crate) struct Locked {
    pub(crate) path: PathBuf,
    pub(crate) node: NodeId,
    cluster: Option<ClusterId>,
    /// `None` if the directory can't be locked.
    _lock: Option<File>,
}

/// Whether this directory of `dev` or of a data node has data of format 1.
pub fn has_format_1(directory: &Path) -> bool {
    let nodes = nodes_in(directory).unwrap_or_default();
    nodes
        .iter()
        .any(|node| read_identity(node).is_ok_and(|it| it.format == 1))
}

/// Locks the directories of all data nodes in these directories.
pub(crate) fn lock_all(directories: &[PathBuf]) -> Result<Vec<Locked>, Error> {
    let mut found: Vec<Locked> = Vec::new();
    for directory in directories {
        let shown = directory.display();
        let nodes =
            nodes_in(directory).map_err(|error| Error(format!("can't read {shown}: {error}")))?;
        if nodes.is_empty() {
            return Err(Error(format!(
                "{shown} is no data directory: name the --data-dir of `dev` or of a data node"
            )));
        }
        for path in nodes {
            let next = Locked::new(path)?;
            found
                .iter()
                .try_for_each(|other| other.check_beside(&next))?;
            found.push(next);
        }
    }
    Ok(found)
}

/// The directory itself if it is that of a data node. Otherwise the nodes that `dev` keeps in it.
fn nodes_in(directory: &Path) -> io::Result<Vec<PathBuf>> {
    if directory.join(IDENTITY).exists() {
        return Ok(vec![directory.to_owned()]);
    }
    let mut nodes = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let is_node = entry.file_name().to_string_lossy().starts_with("node-");
        if is_node && entry.path().join(IDENTITY).exists() {
            nodes.push(entry.path());
        }
    }
    nodes.sort();
    Ok(nodes)
}

fn read_identity(node: &Path) -> io::Result<Identity> {
    Ok(serde_json::from_slice(&fs::read(node.join(IDENTITY))?)?)
}

impl Locked {
    fn new(path: PathBuf) -> Result<Self, Error> {
        let shown = path.display();
        let identity = read_identity(&path)
            .map_err(|error| Error(format!("can't read {shown}/{IDENTITY}: {error}")))?;
        if identity.format != 1 {
            return Err(Error(format!(
                "{shown} has format {}, and only format 1 needs a migration: start its node as usual",
                identity.format
            )));
        }
        let lock = File::open(path.join("lock")).ok();
        if let Some(Err(TryLockError::WouldBlock)) = lock.as_ref().map(File::try_lock_shared) {
            return Err(Error(format!(
                "a process uses {shown}: stop the old cluster first"
            )));
        }
        Ok(Self {
            path,
            node: identity.node,
            cluster: identity.cluster,
            _lock: lock,
        })
    }

    /// Fails unless the other directory is that of another node of the same cluster.
    fn check_beside(&self, other: &Self) -> Result<(), Error> {
        let both = format!("{} and {}", self.path.display(), other.path.display());
        if self.node == other.node {
            return Err(Error(format!(
                "{both} are the same data node: name only its newest directory"
            )));
        }
        if self
            .cluster
            .zip(other.cluster)
            .is_some_and(|(own, theirs)| own != theirs)
        {
            return Err(Error(format!(
                "{both} belong to different clusters: migrate one after the other"
            )));
        }
        Ok(())
    }

    /// Copies the log and the store into a new directory below `scratch`, and returns that.
    pub(crate) fn copy_into(&self, scratch: &Path) -> Result<PathBuf, Error> {
        let copy = scratch.join(self.node.to_string());
        for part in ["log", "store"] {
            let from = self.path.join(part);
            copy_tree(&from, &copy.join(part)).map_err(|error| {
                Error(format!(
                    "can't copy {} to {}: {error}; if space is lacking, set TMPDIR to a larger disk",
                    from.display(),
                    scratch.display()
                ))
            })?;
        }
        Ok(copy)
    }
}

fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    if !fs::metadata(from)?.is_dir() {
        return copy_file(from, to);
    }
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        copy_tree(&from.join(&name), &to.join(&name))?;
    }
    Ok(())
}

/// Leaves holes for zeros, because segments and journals have their full length from the start.
fn copy_file(from: &Path, to: &Path) -> io::Result<()> {
    let (mut source, target) = (File::open(from)?, File::create(to)?);
    let (mut chunk, zeros) = (vec![0_u8; CHUNK_BYTES], vec![0_u8; CHUNK_BYTES]);
    let mut offset = 0;
    loop {
        let count = source.read(&mut chunk)?;
        if count == 0 {
            return target.set_len(offset);
        }
        if chunk[..count] != zeros[..count] {
            target.write_all_at(&chunk[..count], offset)?;
        }
        offset += count as u64;
    }
}
