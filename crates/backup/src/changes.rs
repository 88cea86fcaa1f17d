//! Writes and reads the change files of an archive.
//!
//! A busy table has millions. A bucket holds them under one prefix, but a file system needs
//! subfolders. An archive can begin to use those at any time, while another writer still adds flat
//! files. So readers take the files of both layouts, in the order of their names.

mod listing;

pub use self::listing::ChangeFiles;
use crate::{ChangeLine, Error, FileName, Folder, Header, Packed, lines};

/// A delayed writer puts changes under an earlier number than others. A search for missing changes
/// goes back by so many numbers. Writers compare their numbers twice a minute.
pub const MOST_LAG: u64 = 10_000;

/// Where a change file is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Layout {
    Flat,
    /// In a folder for each million numbers, and there in one for each thousand.
    Nested,
}

impl Layout {
    /// The subfolders are beside the flat folder, because that may be full.
    pub(crate) fn root(self) -> &'static str {
        match self {
            Self::Flat => "changes",
            Self::Nested => "later-changes",
        }
    }

    pub(crate) fn folder(self, number: u64) -> String {
        let (root, thousands) = (self.root(), number / 1000);
        match self {
            Self::Flat => root.to_owned(),
            Self::Nested => format!("{root}/{:08}/{:03}", thousands / 1000, thousands % 1000),
        }
    }

    /// How the paths of the files with this number begin.
    pub(crate) fn stem(self, number: u64) -> String {
        format!("{}/{number:014}", self.folder(number))
    }
}

impl Folder {
    /// Encodes a change file. Several can be encoded at a time.
    pub async fn pack_changes(
        &self,
        header: Header,
        changes: Vec<ChangeLine>,
    ) -> Result<Packed, Error> {
        let folder = self.path(Layout::Flat.root());
        self.pack(&folder, move || lines::write_changes(&header, changes))
            .await
    }

    /// Stores a change file, in the layout that [`Self::info`] has found last.
    pub async fn store_changes(&self, number: u64, file: Packed) -> Result<FileName, Error> {
        let layout = match *self.has_subfolders.lock() {
            Some(true) => Layout::Nested,
            _ => Layout::Flat,
        };
        let folder = self.path(&layout.folder(number));
        self.write_lines(&folder, (layout, number), file).await
    }

    /// Encodes and stores a change file.
    pub async fn write_changes(
        &self,
        number: u64,
        header: Header,
        changes: Vec<ChangeLine>,
    ) -> Result<FileName, Error> {
        let file = self.pack_changes(header, changes).await?;
        self.store_changes(number, file).await
    }

    /// Reads a change file.
    pub async fn read_changes(&self, name: &FileName) -> Result<(Header, Vec<ChangeLine>), Error> {
        let folder = self.path(&name.layout.folder(name.number));
        self.read_lines(&folder, name.clone(), lines::read_changes)
            .await
    }

    /// Reads only the first line of a change file. It still verifies the whole file, unless its name
    /// shows that it is locked.
    pub async fn read_header(&self, name: &FileName) -> Result<Header, Error> {
        self.check_key(name)?;
        let folder = self.path(&name.layout.folder(name.number));
        self.read_lines(&folder, name.clone(), lines::read_header)
            .await
    }

    /// Whether a continuous archive should have subfolders once it has a file with this number.
    pub fn needs_subfolders(&self, number: u64) -> bool {
        self.repository.is_directory() && number >= self.repository.page as u64
    }

    /// An archive in a bucket has subfolders only if it was copied from a directory.
    async fn layouts(&self) -> Result<&'static [Layout], Error> {
        let known = *self.has_subfolders.lock();
        let is_flat = match known {
            _ if self.repository.is_directory() && !mutant!(SubfoldersUnnoticed) => false,
            Some(has_subfolders) => !has_subfolders,
            None => match self.info().await {
                Err(error) if error.is_about_file() => false,
                info => info?.is_some_and(|it| it.known_subfolders() == Some(false)),
            },
        };
        Ok(if is_flat {
            &[Layout::Flat]
        } else {
            &[Layout::Flat, Layout::Nested]
        })
    }
}
