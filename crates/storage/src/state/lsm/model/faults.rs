//! Flipped bits, and lost and misdirected writes, in every kind of file.

use super::*;

const SECTOR: usize = 4096;

/// The list, the journals and the tables.
fn files(dir: &Path) -> Vec<PathBuf> {
    let folders = [dir.to_owned(), dir.join("keyspaces/1/tables")];
    let entries = folders.iter().flat_map(|it| it.read_dir().unwrap());
    let mut files: Vec<_> = entries.map(|it| it.unwrap().path()).collect();
    files.retain(|it| it.is_file() && ["list", ".jnl", ""].contains(&kind(it)));
    files.sort();
    files
}

/// A file's name without its number.
fn kind(path: &Path) -> &str {
    let name = path.file_name().unwrap().to_str().unwrap();
    name.trim_start_matches(char::is_numeric)
}

/// The blocks of entries and of the index, or the batches, each with its start and its length.
fn pieces(file: &[u8]) -> Vec<(usize, usize)> {
    let mut found = Vec::new();
    let mut at = 0;
    while let Some([b'L', b'S', b'M', 3, 0 | 1, header @ ..]) = file.get(at..at + 25) {
        let len = 33 + u32::from_le_bytes(*header.last_chunk().unwrap()) as usize;
        found.push((at, len));
        at += len;
    }
    if file.first() == Some(&1) {
        for end in memchr::memmem::find_iter(file, b"MDJ\x01") {
            found.push((at, end + 4 - at));
            at = end + 4;
        }
    }
    found
}

impl World {
    pub(super) fn note_remains(&mut self) {
        for path in files(self.dir.path()) {
            if !kind(&path).is_empty() || self.remains.iter().all(|it| it.0.as_os_str() != path) {
                let content = std::fs::read(&path).unwrap();
                self.remains.push((path, content.into()));
            }
        }
        self.remains.drain(..self.remains.len().saturating_sub(80));
    }

    /// Returns whether the damage is within one sector.
    fn damage(&mut self, path: &Path) -> bool {
        self.note_remains();
        let (mut file, random) = (std::fs::read(path).unwrap(), &mut self.random);
        let any_kind = random.random_ratio(1, 5);
        let others = self
            .remains
            .iter()
            .filter(|it| any_kind || kind(&it.0) == kind(path));
        let others: Vec<_> = others.map(|it| &it.1[..]).collect();
        let (Some(other), Some(byte)) =
            (others.iter().choose(random), (0..file.len()).choose(random))
        else {
            return true;
        };
        let sector = byte / SECTOR * SECTOR * random.random_range(0..2);
        let (start, len) = pieces(&file).into_iter().choose(random).unwrap_or_default();
        let mut write = |at: usize, new: &[u8], len: usize| {
            let len = len.min(new.len()).min(file.len() - at);
            file[at..at + len].copy_from_slice(&new[..len]);
        };
        let choice = random.random_range(0..10);
        match choice {
            0 | 1 => file[byte] ^= 1 << (byte % 8),
            2 => write(sector, &[0; SECTOR], SECTOR),
            3 | 4 => write(sector, other.get(sector..).unwrap_or(other), SECTOR),
            // The worst luck: a whole foreign piece, if possible of the same length.
            5..8 => {
                let all = others
                    .iter()
                    .flat_map(|it| pieces(it).into_iter().map(|(at, len)| (&it[at..], len)));
                let best = all.min_by_key(|it| (it.1.abs_diff(len), random.random::<u8>()));
                let (piece, len) = best.unwrap_or((other, other.len()));
                write(start, piece, len);
            }
            8 => file.truncate(if random.random_ratio(1, 4) {
                byte
            } else {
                start
            }),
            _ => file = other.to_vec(),
        }
        std::fs::write(path, file).unwrap();
        choice < 5
    }

    pub(super) fn spoil(&mut self, shared: &Shared) {
        let version = shared.views.version();
        if let Some(table) = version.tree.needed_tables().choose(&mut self.random) {
            let right = self.spoilt.entry(table.path().to_owned());
            right.or_insert_with(|| std::fs::read(table.path()).unwrap().into());
            self.damage(table.path());
        }
    }

    pub(super) fn recover_blocks(&mut self) {
        for (path, right) in std::mem::take(&mut self.spoilt) {
            if path.exists() {
                std::fs::write(path, right).unwrap();
            }
        }
    }

    /// Only a file that is wrong, or awaits its rewrite, has a hole.
    pub(super) fn check_files(&mut self, shared: &Shared) {
        // The check syncs the journal, depending on the time.
        self.sync();
        let tree = Arc::clone(&shared.views.version().tree);
        let findings = shared.check_files(&everything()).unwrap().into_iter();
        for finding in findings.filter(|it| it.repaired_at.is_none()) {
            let path = shared.dir.join(finding.file);
            assert!(self.spoilt.contains_key(&path) || tree.tables().any(|it| it.path() == path));
        }
    }

    /// Starts a store on a copy of the synced files. After a fault it may refuse, but then keeps them.
    pub(super) fn start_copy(&mut self, has_fault: bool) {
        self.sync();
        let copy = quick_dir();
        std::fs::create_dir_all(copy.path().join("keyspaces/1/tables")).unwrap();
        for path in files(self.dir.path()) {
            let to = copy
                .path()
                .join(path.strip_prefix(self.dir.path()).unwrap());
            match self.spoilt.get(&path) {
                Some(right) => std::fs::write(to, right).unwrap(),
                None => drop(std::fs::copy(path, to).unwrap()),
            }
        }
        let journals = journal::files(copy.path()).unwrap().into_iter();
        let newest = journals
            .map(|it| it.1)
            .rfind(|it| it.metadata().unwrap().len() > 0);
        let (before, wanted) = (
            files(copy.path()),
            ["list", ".jnl", ".jnl", ""][self.random.random_range(0..4)],
        );
        let victims = before.iter().filter(|it| has_fault && kind(it) == wanted);
        let victim = victims.choose(&mut self.random);
        let must_open = victim.is_none_or(|it| self.damage(it) && wanted == "list");
        let open = || LsmStore::stepped(copy.path(), &stepped());
        let store = match open() {
            Err(StoreError::Damaged(_)) if !must_open => {
                return assert_eq!(files(copy.path()), before, "a refusal has removed files");
            }
            store => store.unwrap(),
        };
        let contents = |store: &LsmStore| store.view().scan(&everything()).collect();
        let mut found: Contents = match contents(&store) {
            Err(StoreError::Damaged(_)) if victim.is_some() && wanted.is_empty() => return,
            found => found.unwrap(),
        };
        if found == *self.now() {
            return;
        }
        assert!(
            victim.is_some() && victim == newest.as_ref(),
            "a start is wrong"
        );
        assert!(
            self.is_earlier(&found),
            "a damaged journal has left no prefix"
        );
        // What follows such a start is no gap.
        for key in ["a", "b"] {
            store.write(tests::put(key, key)).unwrap();
            store.shared.seal().unwrap();
            found.insert(key.into(), key.into());
        }
        drop(store);
        assert!(
            contents(&open().unwrap()).unwrap() == found,
            "a second start is wrong"
        );
    }

    /// Whether the store has had this state. The list keeps later drops, though.
    fn is_earlier(&self, found: &Contents) -> bool {
        let mut dropped = Vec::new();
        self.history.iter().rev().any(|(state, ranges)| {
            let is_dropped = |key| {
                dropped
                    .iter()
                    .any(|it: &&KeyRange| keys::contains(*it, key))
            };
            let fits = found
                .iter()
                .all(|(key, value)| state.get(key) == Some(value))
                && state
                    .keys()
                    .all(|it| found.contains_key(it) || is_dropped(it));
            dropped.extend(ranges);
            fits
        })
    }
}
