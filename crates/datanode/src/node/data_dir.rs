//! The data directory of a node. It holds the node's identity, and a lock that excludes other
//! processes.
//!
//! | path | content |
//! |---|---|
//! | `identity.json` | a checksum, format, node id, the cluster that the node has joined, the [epochs](super::epoch) that distinguish it from its copies, and the length of its replicas' [lease promises](DataDir::promise) |
//! | `chroot` | the path in ZooKeeper at which the node last joined its cluster |
//! | `erasure` | the time before which deleted data is erased, and the state of that work |
//! | `lock` | locked while a process uses the directory |
//! | `mark` | [distinguishes](crate::device::mark) the directory from its copies |
//! | `log/` | the log of all Raft groups |
//! | `store/` | the state store |
//!
//! A node's id is generated with its directory. An emptied directory becomes a new node without any
//! replicas. If a node kept its old id but lost its log, it could cast votes that contradict its
//! earlier ones.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use coordination::records::Epoch;
use environment::Offload;
use model::{ClusterId, KeyHash, Level, NodeId};
use serde::{Deserialize, Serialize};
use storage::disk::Disk;

use super::epoch::Held;
use crate::device::{DataDirError, Lock, Storage};

/// The newest directory format. It says that the node may have announced [`Level::CURRENT`]. Leaders
/// rely on that level from then on, so the format must never fall.
const FORMAT: u32 = 8;
/// The format of a node that announces [`Level::FLOOR`].
const FLOOR_FORMAT: u32 = 7;
const FIRST_FORMAT_WITH_CHECKSUM: u32 = 4;
/// Stored by 0.3.0: formats 2 and 3 lack the identity's checksum, and the store converts their list of
/// files. In format 1, items had no attributes.
const OLDEST_FORMAT: u32 = 2;

const IDENTITY: &str = "identity.json";
const CHROOT: &str = "chroot";
/// The search for a flipped bit takes quadratic time, so it skips larger files.
const MAX_CORRECTED_BYTES: usize = 4096;

/// A data directory that this process uses.
pub(super) struct DataDir {
    path: PathBuf,
    disk: Arc<dyn Disk>,
    identity: Identity,
    /// The format for the level of this process.
    format: u32,
    /// The format that the directory had. `None` if this process has created it.
    found_format: Option<u32>,
    lock: Lock,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Identity {
    format: u32,
    node: NodeId,
    cluster: Option<ClusterId>,
    #[serde(default)]
    epochs: Held,
    /// The length of the lease promises in milliseconds. Since this value was written, no process
    /// on this directory has made longer ones.
    #[serde(default, skip_serializing_if = "is_nothing")]
    promised_millis: u64,
    /// The hash of the other fields, as it was read.
    #[serde(default)]
    checksum: String,
}

#[allow(clippy::trivially_copy_pass_by_ref)] // As serde wants it.
fn is_nothing(millis: &u64) -> bool {
    *millis == 0
}

/// The format of a node that announces this level.
fn format_for(level: Level) -> u32 {
    if level > Level::FLOOR {
        FORMAT
    } else {
        FLOOR_FORMAT
    }
}

/// What a directory says about its node's earlier runs.
pub(super) struct Past {
    format: u32,
    pub(super) node: NodeId,
    /// The cluster that the node has joined.
    pub(super) cluster: Option<ClusterId>,
    /// The last chroot, unless its file is missing or damaged.
    pub(super) chroot: Option<String>,
}

impl Past {
    /// Reads a directory without changing or locking it. `None` if it has no identity.
    pub(super) fn read(disk: &dyn Disk, path: &Path) -> Result<Option<Self>, DataDirError> {
        let identity = Identity::load(disk, path)?;
        Ok(identity.map(|it| Self::of(&it, disk, path)))
    }

    fn of(identity: &Identity, disk: &dyn Disk, path: &Path) -> Self {
        let chroot = read(disk, &path.join(CHROOT)).ok();
        let chroot = chroot.and_then(|it| String::from_utf8(it).ok());
        Self {
            format: identity.format,
            node: identity.node,
            cluster: identity.cluster,
            chroot: chroot.filter(|it| coordination::path::validate(it).is_ok()),
        }
    }

    /// Whether a start with this level raises the format.
    pub(super) fn is_raised_by(&self, level: Level) -> bool {
        self.format < format_for(level)
    }
}

impl DataDir {
    /// Opens and locks a directory. If it does not exist, it is created for a node with the id
    /// `new_id`. A copy is refused unless `moved` is set. So is a format that is too new for
    /// `level`, which the node will announce.
    pub(super) fn open(
        storage: &dyn Storage,
        path: &Path,
        moved: bool,
        new_id: NodeId,
        level: Level,
    ) -> Result<Self, DataDirError> {
        let io = |context| {
            move |source| DataDirError::Io {
                path: path.to_owned(),
                context,
                source,
            }
        };
        let format = format_for(level);
        let disk = storage.disk();
        disk.create_private_dir(path)
            .map_err(io("can't create it"))?;
        let lock = storage.lock(path)?;
        if !moved && storage.is_copied(path) {
            return Err(DataDirError::Copied(path.to_owned()));
        }
        let found = Identity::load(&*disk, path)?;
        let found_format = found.as_ref().map(|it| it.format);
        let identity = if let Some(identity) = found {
            identity
        } else {
            let identity = Identity {
                format,
                node: new_id,
                cluster: None,
                epochs: Held::default(),
                promised_millis: 0,
                checksum: String::new(),
            };
            identity
                .write(&*disk, path)
                .map_err(io("can't write identity.json"))?;
            identity
        };
        if identity.format > format && !mutant!(NodeLevelFalls) {
            return Err(DataDirError::NoWayBack {
                path: path.to_owned(),
                found: identity.format,
            });
        }
        // The node can start on a full disk. The old mark then stays.
        if let Err(error) = storage.mark(path) {
            tracing::warn!(
                %error,
                "can't mark the data directory, so a copy of it will not be detected"
            );
        }
        Ok(Self {
            path: path.to_owned(),
            disk,
            identity,
            format,
            found_format,
            lock,
        })
    }

    /// Whether this process has created the directory.
    pub(super) fn is_new(&self) -> bool {
        self.found_format.is_none()
    }

    /// Whether an earlier release may have been the last to use the directory.
    pub(super) fn had_old_format(&self) -> bool {
        self.found_format.is_some_and(|it| it < FORMAT)
    }

    /// Differs between nodes, and between the formats that they write.
    pub(super) fn stamp(&self) -> String {
        format!("{} {}", self.identity.node, self.format)
    }

    pub(super) fn node(&self) -> NodeId {
        self.identity.node
    }

    /// The lock, for parts that use the directory for longer than this value exists.
    pub(super) fn lock(&self) -> Lock {
        self.lock.clone()
    }

    pub(super) fn log(&self) -> PathBuf {
        self.path.join("log")
    }

    pub(super) fn store(&self) -> PathBuf {
        self.path.join("store")
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Call it before the store opens, because an older release would take the store's new files
    /// for damaged or empty. The node announces its level only afterwards.
    pub(super) fn raise_format(&mut self) -> Result<(), DataDirError> {
        if self.identity.format == self.format {
            return Ok(());
        }
        self.replace(Identity {
            format: self.format,
            ..self.identity.clone()
        })
    }

    /// Joins a cluster permanently. If the node has already joined one, checks that it is the same.
    pub(super) fn join(&mut self, cluster: ClusterId) -> Result<(), DataDirError> {
        match self.identity.cluster {
            Some(own) if own == cluster => Ok(()),
            Some(own) => {
                let path = self.path.clone();
                Err(DataDirError::ForeignCluster {
                    path,
                    own,
                    found: cluster,
                })
            }
            None => self.change_cluster(cluster),
        }
    }

    /// Joins a cluster, even if the node has already joined another one.
    pub(super) fn change_cluster(&mut self, cluster: ClusterId) -> Result<(), DataDirError> {
        self.replace(Identity {
            cluster: Some(cluster),
            ..self.identity.clone()
        })
    }

    /// The cluster that the node has joined.
    pub(super) fn cluster(&self) -> Option<ClusterId> {
        self.identity.cluster
    }

    pub(super) fn past(&self) -> Past {
        Past::of(&self.identity, &*self.disk, &self.path)
    }

    /// A failure is only logged, so that the node starts on a full disk.
    pub(super) fn note_chroot(&self, chroot: &str) {
        let write = || replace_file(&*self.disk, &self.path, CHROOT, chroot.as_bytes());
        if self.past().chroot.as_deref() != Some(chroot)
            && let Err(error) = Offload::Threads.in_place(write)
        {
            tracing::warn!(%error, "can't record the chroot, so a wrong one will not be detected");
        }
    }

    /// The node's epochs, as far as this directory has recorded them.
    pub(super) fn epochs(&self) -> &Held {
        &self.identity.epochs
    }

    /// The length of the lease promises that earlier processes on this directory may have made, in
    /// milliseconds.
    pub(super) fn promised_millis(&self) -> u64 {
        self.identity.promised_millis
    }

    /// Records the length of the lease promises that this process will make. Call it before the
    /// first promise, and after longer promises of earlier processes have expired.
    pub(super) fn promise(&mut self, promised_millis: u64) -> Result<(), DataDirError> {
        if promised_millis == self.identity.promised_millis {
            return Ok(());
        }
        self.replace(Identity {
            promised_millis,
            ..self.identity.clone()
        })
    }

    /// Records that an epoch has begun. Call it before any other process can learn of the epoch.
    pub(super) fn begin_epoch(&mut self, epoch: Epoch) -> Result<(), DataDirError> {
        let mut identity = self.identity.clone();
        identity.epochs.begun.push(epoch);
        self.replace(identity)
    }

    /// Records that the member record names this epoch. All earlier epochs are then over.
    pub(super) fn hold_epoch(&mut self, epoch: Epoch) -> Result<(), DataDirError> {
        let epochs = Held {
            last: Some(epoch),
            begun: Vec::new(),
        };
        self.replace(Identity {
            epochs,
            ..self.identity.clone()
        })
    }

    fn replace(&mut self, identity: Identity) -> Result<(), DataDirError> {
        // The caller's thread may carry heartbeats.
        let written = Offload::Threads.in_place(|| identity.write(&*self.disk, &self.path));
        written.map_err(|source| DataDirError::Io {
            path: self.path.clone(),
            context: "can't write identity.json",
            source,
        })?;
        self.identity = identity;
        Ok(())
    }
}

impl Identity {
    /// `None` for a directory without an identity and without data.
    fn load(disk: &dyn Disk, path: &Path) -> Result<Option<Self>, DataDirError> {
        match read(disk, &path.join(IDENTITY)) {
            Ok(json) => Self::parse(path, &json)
                .or_else(|error| Self::correct(path, &json).ok_or(error))
                .map(Some),
            Err(source) if source.kind() != io::ErrorKind::NotFound => Err(DataDirError::Io {
                path: path.to_owned(),
                context: "can't read identity.json",
                source,
            }),
            Err(_) if exists(disk, &path.join("log")) || exists(disk, &path.join("store")) => {
                Err(DataDirError::Damaged {
                    path: path.to_owned(),
                    detail: "it has data but no identity.json".to_owned(),
                })
            }
            Err(_) => Ok(None),
        }
    }

    fn parse(path: &Path, json: &[u8]) -> Result<Self, DataDirError> {
        #[derive(Deserialize)]
        struct Format {
            format: u32,
        }
        let damaged = |error: serde_json::Error| DataDirError::Damaged {
            path: path.to_owned(),
            detail: format!("identity.json: {error}"),
        };
        // Check the format first, because another one may have other fields.
        let Format { format } = serde_json::from_slice(json).map_err(damaged)?;
        if !(OLDEST_FORMAT..=FORMAT).contains(&format) {
            return Err(DataDirError::OtherFormat {
                path: path.to_owned(),
                found: format,
                needed: FORMAT,
            });
        }
        let identity: Self = serde_json::from_slice(json).map_err(damaged)?;
        if format >= FIRST_FORMAT_WITH_CHECKSUM
            && identity.sealed().map_err(damaged)?.checksum != identity.checksum
            && !mutant!(IdentityNotChecked)
        {
            return Err(damaged(serde::de::Error::custom("its checksum is wrong")));
        }
        Ok(identity)
    }

    /// Finds the identity from which a file differs by one bit. The next epoch writes it again.
    fn correct(path: &Path, json: &[u8]) -> Option<Self> {
        if json.len() > MAX_CORRECTED_BYTES {
            return None;
        }
        let identity = (0..8 * json.len()).find_map(|bit| {
            let mut json = json.to_vec();
            json[bit / 8] ^= 1 << (bit % 8);
            Self::parse(path, &json)
                .ok()
                .filter(|it| it.format >= FIRST_FORMAT_WITH_CHECKSUM)
        })?;
        tracing::warn!(file = %path.join(IDENTITY).display(), "a flipped bit was corrected");
        Some(identity)
    }

    /// A copy with the right checksum.
    fn sealed(&self) -> serde_json::Result<Self> {
        let mut sealed = self.clone();
        sealed.checksum.clear();
        sealed.checksum = format!("{:016x}", KeyHash::of(&serde_json::to_vec(&sealed)?).0);
        Ok(sealed)
    }

    fn write(&self, disk: &dyn Disk, path: &Path) -> io::Result<()> {
        let json = serde_json::to_vec_pretty(&self.sealed()?)?;
        replace_file(disk, path, IDENTITY, &json)
    }
}

/// Replaces a file of the directory atomically and durably.
pub(super) fn replace_file(
    disk: &dyn Disk,
    path: &Path,
    name: &str,
    content: &[u8],
) -> io::Result<()> {
    let new = path.join(format!("{name}.new"));
    let file = match disk.create(&new) {
        // Left over from a crash.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            let file = disk.open(&new)?;
            file.set_len(0)?;
            file
        }
        file => file?,
    };
    file.write_all_at(content, 0)?;
    file.sync_data()?;
    disk.rename(&new, &path.join(name))?;
    disk.sync_dir(path)
}

pub(super) fn read(disk: &dyn Disk, path: &Path) -> io::Result<Vec<u8>> {
    let file = disk.open(path)?;
    let mut content = vec![0; file.len()? as usize];
    let count = file.read_at(&mut content, 0)?;
    content.truncate(count);
    Ok(content)
}

/// Whether the directory exists.
fn exists(disk: &dyn Disk, dir: &Path) -> bool {
    !matches!(disk.list(dir), Err(error) if error.kind() == io::ErrorKind::NotFound)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use storage::disk::SimDisk;
    use storage::state::{MemoryStore, StateStore, StoreError};

    use super::*;
    use crate::device::{Place, RealStorage};

    fn open(path: &Path, new_id: u64) -> Result<DataDir, DataDirError> {
        DataDir::open(&RealStorage, path, false, NodeId(new_id), Level::CURRENT)
    }

    /// A disk in memory for one test.
    struct SimStorage(SimDisk);

    impl Storage for SimStorage {
        fn disk(&self) -> Arc<dyn Disk> {
            Arc::new(self.0.clone())
        }

        fn open_store(&self, _: &Path) -> Result<Arc<dyn StateStore>, StoreError> {
            Ok(Arc::new(MemoryStore::new()))
        }

        fn lock(&self, _: &Path) -> Result<Lock, DataDirError> {
            Ok(Arc::new(()))
        }

        fn place(&self, dir: &Path) -> Place {
            Place {
                host: "here".to_owned(),
                dir: dir.display().to_string(),
            }
        }
    }

    #[test]
    fn an_identity_is_whole_wherever_the_power_goes() {
        let path = Path::new("/node");
        let whole = SimStorage(SimDisk::new());
        let mut data = DataDir::open(&whole, path, false, NodeId(1), Level::CURRENT).unwrap();
        data.join(ClusterId(7)).unwrap();
        for cut in 1..=whole.0.changes() {
            for seed in 0..20 {
                let storage = SimStorage(SimDisk::new());
                storage.0.cut_power_at(cut);
                let opened = DataDir::open(&storage, path, false, NodeId(1), Level::CURRENT);
                let joined = opened.and_then(|mut data| data.join(ClusterId(7)).map(|()| data));
                assert!(joined.is_err(), "cut {cut}");
                let storage = SimStorage(storage.0.crash(seed));
                // The id was not durable, so no other process has seen it. A new id does no harm.
                let mut data =
                    DataDir::open(&storage, path, false, NodeId(2), Level::CURRENT).unwrap();
                data.join(ClusterId(7)).unwrap();
                let again =
                    DataDir::open(&storage, path, false, NodeId(3), Level::CURRENT).unwrap();
                assert_eq!(again.node(), data.node(), "cut {cut}");
            }
        }
    }

    #[test]
    fn a_epoch_is_known_from_before_it_is_told_until_the_next_one_is_held() {
        let dir = tempfile::tempdir().unwrap();
        let epoch = |number| Epoch {
            number,
            incarnation: 10 * number,
        };
        let mut data = open(dir.path(), 1).unwrap();
        assert_eq!(data.epochs(), &Held::default());
        for number in 1..=2 {
            data.begin_epoch(epoch(number)).unwrap();
        }
        drop(data);
        let mut data = open(dir.path(), 1).unwrap();
        assert_eq!(data.epochs().begun, [epoch(1), epoch(2)]);
        data.hold_epoch(epoch(2)).unwrap();
        drop(data);
        let held = Held {
            last: Some(epoch(2)),
            begun: Vec::new(),
        };
        assert_eq!(open(dir.path(), 1).unwrap().epochs(), &held);
    }

    #[test]
    fn what_was_promised_is_known_to_the_next_process_and_costs_nothing_where_nothing_was() {
        let dir = tempfile::tempdir().unwrap();
        let identity = || fs::read_to_string(dir.path().join("identity.json")).unwrap();
        let mut data = open(dir.path(), 1).unwrap();
        let before = identity();
        data.promise(0).unwrap();
        assert_eq!(identity(), before);
        for millis in [450, 300, 0] {
            data.promise(millis).unwrap();
            data.join(ClusterId(7)).unwrap();
            drop(data);
            data = open(dir.path(), 1).unwrap();
            assert_eq!(data.promised_millis(), millis);
        }
    }

    #[test]
    fn the_id_is_born_with_the_directory_and_stays() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("node");
        assert_eq!(open(&path, 1).unwrap().node(), NodeId(1));
        assert_eq!(open(&path, 2).unwrap().node(), NodeId(1));
        fs::remove_dir_all(&path).unwrap();
        assert_eq!(open(&path, 3).unwrap().node(), NodeId(3));
    }

    #[test]
    fn one_flipped_bit_of_an_identity_is_corrected_and_two_are_refused() {
        for level in [Level::FLOOR, Level::CURRENT] {
            flip_bits(level);
        }
    }

    fn flip_bits(level: Level) {
        let (path, disk) = (Path::new("/node"), SimDisk::new());
        let open = || DataDir::open(&SimStorage(disk.clone()), path, false, NodeId(1), level);
        open().unwrap().join(ClusterId(7)).unwrap();
        open().unwrap().promise(450).unwrap();
        let file = path.join(IDENTITY);
        let whole = read(&disk, &file).unwrap();
        let flip = |at: usize, bit: usize| disk.flip_bit(&file, at as u64, bit as u8).unwrap();
        // One bit turns a format into another.
        let format = whole.iter().position(u8::is_ascii_digit).unwrap();
        for (at, bit) in (0..whole.len())
            .map(|at| (at, at % 8))
            .chain([(format, 0), (format, 1)])
        {
            flip(at, bit);
            let found = serde_json::to_vec_pretty(&open().unwrap().identity).unwrap();
            assert_eq!(found, whole, "{at}");
            flip(at, bit);
        }
        let promise = whole.windows(3).position(|it| it == b"450").unwrap();
        flip(promise, 0);
        flip(promise, 1);
        assert!(matches!(open(), Err(DataDirError::Damaged { .. })));
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutants_are_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant("NodeLevelFalls"),
            the_format_follows_the_level_and_never_falls
        ));
        assert!(mutants::is_noticed(
            mutants::Mutant("IdentityNotChecked"),
            one_flipped_bit_of_an_identity_is_corrected_and_two_are_refused
        ));
    }

    #[test]
    fn a_directory_in_use_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let in_use = || matches!(open(dir.path(), 1), Err(DataDirError::InUse(_)));
        let first = open(dir.path(), 1).unwrap();
        assert!(in_use());
        let lock = first.lock();
        drop(first);
        assert!(in_use(), "somebody still writes to it");
        drop(lock);
        assert!(!in_use());
    }

    #[test]
    fn a_copy_is_refused_unless_it_was_moved() {
        let dir = tempfile::tempdir().unwrap();
        let (original, copy) = (dir.path().join("a"), dir.path().join("b"));
        drop(open(&original, 1).unwrap());
        fs::create_dir(&copy).unwrap();
        for file in fs::read_dir(&original).unwrap() {
            let file = file.unwrap();
            fs::copy(file.path(), copy.join(file.file_name())).unwrap();
        }
        assert!(matches!(open(&copy, 1), Err(DataDirError::Copied(_))));
        drop(DataDir::open(&RealStorage, &copy, true, NodeId(1), Level::CURRENT).unwrap());
        assert_eq!(open(&copy, 2).unwrap().node(), NodeId(1), "said once");
    }

    #[test]
    fn the_format_follows_the_level_and_never_falls() {
        let (floor, new) = (Level::FLOOR, Level::CURRENT);
        for (before, level, after) in [
            (None, floor, Some(7)),
            (Some(2), floor, Some(7)),
            (Some(6), floor, Some(7)),
            (Some(7), floor, Some(7)),
            (Some(8), floor, None),
            (None, new, Some(8)),
            (Some(2), new, Some(8)),
            (Some(7), new, Some(8)),
        ] {
            let (path, storage) = (Path::new("/node"), SimStorage(SimDisk::new()));
            let open = |level| DataDir::open(&storage, path, false, NodeId(1), level);
            if let Some(format) = before {
                let identity = Identity {
                    format,
                    ..open(new).unwrap().identity
                };
                identity.write(&storage.0, path).unwrap();
            }
            let started = open(level).and_then(|mut data| data.raise_format());
            let is_refused = matches!(started, Err(DataDirError::NoWayBack { .. }));
            assert_eq!(is_refused, after.is_none(), "{before:?} {level:?}");
            assert_eq!(Some(open(new).unwrap().identity.format), after.or(before));
        }
    }

    #[test]
    fn a_directory_of_another_cluster_or_another_format_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let mut data = open(dir.path(), 1).unwrap();
        data.join(ClusterId(7)).unwrap();
        data.join(ClusterId(7)).unwrap();
        drop(data);
        let mut data = open(dir.path(), 1).unwrap();
        assert!(matches!(
            data.join(ClusterId(8)),
            Err(DataDirError::ForeignCluster { .. })
        ));
        drop(data);
        for other in [1, FORMAT + 1] {
            let identity = format!(r#"{{"format":{other},"other":true}}"#);
            fs::write(dir.path().join("identity.json"), identity).unwrap();
            let refused = open(dir.path(), 1).err();
            assert!(
                matches!(refused, Some(DataDirError::OtherFormat { found, .. }) if found == other),
                "{refused:?}"
            );
        }
    }

    #[test]
    fn data_without_an_identity_is_not_taken_for_an_empty_directory() {
        let dir = tempfile::tempdir().unwrap();
        drop(open(dir.path(), 1).unwrap());
        fs::create_dir(dir.path().join("log")).unwrap();
        fs::remove_file(dir.path().join("identity.json")).unwrap();
        assert!(matches!(
            open(dir.path(), 1),
            Err(DataDirError::Damaged { .. })
        ));
        fs::write(dir.path().join("identity.json"), "nonsense").unwrap();
        assert!(matches!(
            open(dir.path(), 1),
            Err(DataDirError::Damaged { .. })
        ));
    }
}
