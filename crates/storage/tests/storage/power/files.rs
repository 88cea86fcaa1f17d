//! Follows a recording, and knows at each call what a loss of power may leave.
//!
//! It assumes only what POSIX promises. The sync of a file makes its content and length durable,
//! but not its name. The sync of a directory makes the names in it durable, but not its own.
//!
//! | not synced | after a loss of power |
//! |---|---|
//! | a sector of 512 bytes | has its content of any moment since the sync, whatever the others have |
//! | what a sync has failed on | reads as zeros, also if a later sync succeeded |
//! | the length of a file | is that of any moment since the sync. Missing sectors read as zeros |
//! | a new, removed or changed name | survives or not, whatever the others do. A rename within a directory is atomic |

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::image::{Content, Image};
use super::trace::{Call, FAILED_SYNC};

const SECTOR: usize = 512;
const ROOT: usize = 0;

#[derive(Clone)]
enum Change {
    Write(usize, Rc<[u8]>),
    Len(usize),
    /// Each name gets a node, or is removed.
    Names(Vec<(PathBuf, Option<usize>)>),
}

impl Change {
    /// Returns the bytes that may have changed.
    fn apply(&self, content: &mut Content) -> Range<usize> {
        match self {
            Self::Write(offset, bytes) => {
                let end = offset + bytes.len();
                content.put(*offset, bytes);
                content.len = content.len.max(end);
                *offset..end
            }
            Self::Len(len) => {
                let removed = *len..content.bytes.len();
                content.set_len(*len);
                removed
            }
            Self::Names(_) => unreachable!("a file has no names"),
        }
    }
}

/// A file or a directory.
#[derive(Clone, Default)]
struct Node {
    is_directory: bool,
    changes: Vec<Change>,
    /// How many of the changes are durable.
    synced: usize,
    /// The changes that only the cache has, because their sync failed.
    failed: Vec<usize>,
    /// What a process sees of a file.
    len: usize,
    /// What a process sees of a directory.
    names: BTreeMap<PathBuf, usize>,
}

/// Which of the unsynced changes of a node survive.
#[derive(Clone, Copy)]
enum Loss {
    /// The machine stays on.
    StaysOn,
    Nothing,
    /// All changes from this one on are lost.
    From(usize),
    /// One in so many sectors or names is behind. The second number is a seed.
    Scattered(u32, u64),
}

impl Loss {
    fn choose(random: &mut StdRng, node: &Node) -> Self {
        match random.random_range(0..6) {
            0 | 1 => Self::Nothing,
            2 => Self::From(0),
            3 => Self::From(random.random_range(node.synced..=node.changes.len())),
            4 => Self::Scattered(2, random.random()),
            _ => Self::Scattered(8, random.random()),
        }
    }

    /// Whether a change of the node has reached one of its parts, such as a sector.
    fn keeps(self, node: &Node, change: usize, part: usize) -> bool {
        match self {
            _ if change < node.synced => true,
            Self::StaysOn | Self::Nothing => true,
            Self::From(first) => change < first,
            Self::Scattered(one_in, seed) => {
                let mut random = StdRng::seed_from_u64(seed ^ part as u64);
                !random.random_ratio(1, one_in)
                    || change < random.random_range(node.synced..node.changes.len())
            }
        }
    }
}

impl Node {
    fn content(&self, loss: Loss) -> Content {
        if !self.failed.is_empty() && !matches!(loss, Loss::StaysOn) {
            let mut on_disk = self.clone();
            for number in on_disk.failed.drain(..) {
                if let Change::Write(_, bytes) = &mut on_disk.changes[number] {
                    *bytes = vec![0; bytes.len()].into();
                }
            }
            return on_disk.content(loss);
        }
        let mut seen = Content::default();
        let is_whole =
            matches!(loss, Loss::StaysOn | Loss::Nothing) || self.synced == self.changes.len();
        let whole = if is_whole {
            self.changes.len()
        } else {
            self.synced
        };
        for change in &self.changes[..whole] {
            change.apply(&mut seen);
        }
        if is_whole {
            return seen;
        }
        let mut left = seen.clone();
        for (number, change) in self.changes.iter().enumerate().skip(whole) {
            let bytes = change.apply(&mut seen);
            for sector in bytes.start / SECTOR..bytes.end.div_ceil(SECTOR) {
                if loss.keeps(self, number, sector) {
                    let rest = seen.bytes.get(sector * SECTOR..).unwrap_or_default();
                    left.put(sector * SECTOR, &[0; SECTOR]);
                    left.put(sector * SECTOR, &rest[..rest.len().min(SECTOR)]);
                }
            }
            if loss.keeps(self, number, usize::MAX) {
                left.len = seen.len;
            }
        }
        left.set_len(left.len);
        left
    }

    fn entries(&self, loss: Loss) -> BTreeMap<&Path, Option<usize>> {
        let mut entries = BTreeMap::new();
        for (number, change) in self.changes.iter().enumerate() {
            if let Change::Names(names) = change
                && loss.keeps(self, number, number)
            {
                entries.extend(names.iter().map(|(name, node)| (name.as_path(), *node)));
            }
        }
        entries
    }
}

#[derive(Clone)]
struct OpenFile {
    node: usize,
    position: usize,
    appends: bool,
}

/// The files below a directory, each with all its changes.
#[derive(Clone)]
pub(super) struct Files {
    nodes: Vec<Node>,
    root: PathBuf,
    open: Vec<OpenFile>,
    /// Indexes into `open`. Duplicated descriptors share one.
    descriptors: HashMap<usize, usize>,
    /// By thread: the node that it syncs, and how many changes that had at the beginning.
    syncing: HashMap<u32, (usize, usize)>,
}

impl Files {
    /// Files in which everything is durable.
    pub(super) fn new(image: &Image) -> Self {
        let root = Node {
            is_directory: true,
            ..Node::default()
        };
        let mut files = Self {
            nodes: vec![root],
            root: PathBuf::new(),
            open: Vec::new(),
            descriptors: HashMap::new(),
            syncing: HashMap::new(),
        };
        for (path, content) in &image.0 {
            let place = files.place_below(ROOT, path).unwrap();
            let node = files.create(place, content.is_none());
            if let Some(content) = content {
                files.change(node, Change::Write(0, content.bytes[..].into()));
                files.change(node, Change::Len(content.len));
            }
        }
        for node in &mut files.nodes {
            node.synced = node.changes.len();
        }
        files
    }

    /// Writes what a process sees into a new directory, and follows the calls for that one from
    /// here on. What is not synced can still be lost.
    pub(super) fn mount(&mut self) -> tempfile::TempDir {
        let root = self.seen().write();
        root.path().clone_into(&mut self.root);
        self.descriptors.clear();
        self.syncing.clear();
        root
    }

    /// What a process sees, also after another one was killed.
    pub(super) fn seen(&self) -> Image {
        self.image(|_| Loss::StaysOn)
    }

    /// One of the states that a loss of power may leave.
    pub(super) fn lose_power(&self, random: &mut StdRng) -> Image {
        if random.random_ratio(1, 8) {
            return self.durable();
        }
        self.image(|node| Loss::choose(random, node))
    }

    /// What is left if all unsynced changes are lost.
    pub(super) fn durable(&self) -> Image {
        self.image(|_| Loss::From(0))
    }

    fn image(&self, mut loss: impl FnMut(&Node) -> Loss) -> Image {
        let mut image = Image::default();
        let mut directories = vec![(PathBuf::new(), &self.nodes[ROOT])];
        while let Some((path, directory)) = directories.pop() {
            for (name, node) in directory.entries(loss(directory)) {
                let Some(node) = node else { continue };
                let (path, node) = (path.join(name), &self.nodes[node]);
                if node.is_directory {
                    directories.push((path.clone(), node));
                }
                let content = (!node.is_directory).then(|| node.content(loss(node)));
                image.0.insert(path, content);
            }
        }
        image
    }

    /// Follows the next call of the recording. Ignores those for other files.
    pub(super) fn follow(&mut self, call: &Call) {
        let Some(result) = call.result else {
            return self.begin(call);
        };
        match call.name.as_str() {
            "openat" => self.open(call, result),
            "mkdir" | "mkdirat" => {
                if let Some(place) = self.place(call, 0) {
                    self.create(place, true);
                }
            }
            "unlink" | "unlinkat" | "rmdir" => {
                if let Some((directory, name)) = self.place(call, 0) {
                    self.change(directory, Change::Names(vec![(name, None)]));
                }
            }
            "rename" | "renameat" | "renameat2" => self.rename(call),
            "fsync" | "fdatasync" => {
                if let Some((node, changes)) = self.syncing.remove(&call.thread) {
                    self.nodes[node].synced = self.nodes[node].synced.max(changes);
                }
            }
            FAILED_SYNC => {
                if let Some((node, changes)) = self.syncing.remove(&call.thread) {
                    let node = &mut self.nodes[node];
                    node.failed.extend(node.synced..changes);
                }
            }
            "close" | "readlinkat" => {}
            _ => {
                if let Some(&open) = self.descriptors.get(&call.number(0)) {
                    self.use_file(open, call, result);
                }
            }
        }
    }

    fn begin(&mut self, call: &Call) {
        self.syncing.remove(&call.thread);
        if call.name == "close" {
            self.descriptors.remove(&call.number(0));
        } else if call.name.ends_with("sync")
            && let Some(&open) = self.descriptors.get(&call.number(0))
        {
            let node = self.open[open].node;
            let changes = self.nodes[node].changes.len();
            self.syncing.insert(call.thread, (node, changes));
        }
    }

    fn open(&mut self, call: &Call, descriptor: usize) {
        let flags = call.text(2);
        let node = match self.place(call, 0) {
            Some(place) => self.find(&place).or_else(|| {
                let creates = flags.contains("O_CREAT");
                creates.then(|| self.create(place, false))
            }),
            None => (self.root == Path::new(call.text(1))).then_some(ROOT),
        };
        let Some(node) = node else { return };
        if flags.contains("O_TRUNC") {
            self.change(node, Change::Len(0));
        }
        self.descriptors.insert(descriptor, self.open.len());
        self.open.push(OpenFile {
            node,
            position: 0,
            appends: flags.contains("O_APPEND"),
        });
    }

    fn use_file(&mut self, open: usize, call: &Call, result: usize) {
        let file = &mut self.open[open];
        let (node, len) = (file.node, self.nodes[file.node].len);
        let write = |offset| Change::Write(offset, call.arguments[1][..result].into());
        match call.name.as_str() {
            "read" => file.position += result,
            "lseek" => file.position = result,
            "write" => {
                let offset = if file.appends { len } else { file.position };
                file.position = offset + result;
                self.change(node, write(offset));
            }
            "pwrite64" => self.change(node, write(call.number(3))),
            "ftruncate" => self.change(node, Change::Len(call.number(1))),
            "fallocate" if call.text(1) == "0" => {
                self.change(node, Change::Len(len.max(call.number(2) + call.number(3))));
            }
            "fcntl" if call.text(1).starts_with("F_DUPFD") => {
                self.descriptors.insert(result, open);
            }
            _ => {}
        }
    }

    fn rename(&mut self, call: &Call) {
        let (Some(from), Some(to)) = (self.place(call, 0), self.place(call, 1)) else {
            return;
        };
        let (new, old) = ((to.1, self.find(&from)), (from.1, None));
        if from.0 == to.0 {
            self.change(to.0, Change::Names(vec![old, new]));
        } else {
            self.change(from.0, Change::Names(vec![old]));
            self.change(to.0, Change::Names(vec![new]));
        }
    }

    /// The directory and the name that the first or second path of a call means.
    fn place(&self, call: &Call, which: usize) -> Option<(usize, PathBuf)> {
        let has_directories = call.name.trim_end_matches('2').ends_with("at");
        let argument = if has_directories {
            2 * which + 1
        } else {
            which
        };
        let path = Path::new(call.text(argument));
        if path.is_absolute() {
            return self.place_below(ROOT, path.strip_prefix(&self.root).ok()?);
        }
        let descriptor = has_directories.then(|| call.text(2 * which))?;
        let open = self.descriptors.get(&descriptor.parse().ok()?)?;
        self.place_below(self.open[*open].node, path)
    }

    fn place_below(&self, mut directory: usize, path: &Path) -> Option<(usize, PathBuf)> {
        for name in path.parent()? {
            directory = self.find(&(directory, name.into()))?;
        }
        Some((directory, path.file_name()?.into()))
    }

    fn find(&self, (directory, name): &(usize, PathBuf)) -> Option<usize> {
        self.nodes[*directory].names.get(name).copied()
    }

    fn create(&mut self, (directory, name): (usize, PathBuf), is_directory: bool) -> usize {
        let node = self.nodes.len();
        self.nodes.push(Node {
            is_directory,
            ..Node::default()
        });
        self.change(directory, Change::Names(vec![(name, Some(node))]));
        node
    }

    fn change(&mut self, node: usize, change: Change) {
        let node = &mut self.nodes[node];
        match &change {
            Change::Write(offset, bytes) => node.len = node.len.max(offset + bytes.len()),
            Change::Len(len) => node.len = *len,
            Change::Names(names) => {
                for (name, target) in names {
                    match target {
                        Some(target) => node.names.insert(name.clone(), *target),
                        None => node.names.remove(name),
                    };
                }
            }
        }
        node.changes.push(change);
    }
}
