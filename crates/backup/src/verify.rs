//! Checks an archive without restoring it: all checksums, all lines, and that no file is missing.

use items::KeySchema;

use crate::lineage::Lineage;
use crate::{Error, Folder, Manifest};

/// What [`verify`] has found so far.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Verified {
    /// The number of files with items or changes.
    pub files: u64,
    /// How many of them were checked.
    pub checked: u64,
    /// One error for each file that is cut, changed or missing.
    pub damage: Vec<Error>,
}

impl Verified {
    /// Counts a file. Only an error of the store ends the check.
    fn note<T>(&mut self, read: Result<T, Error>) -> Result<Option<T>, Error> {
        self.checked += 1;
        match read {
            Ok(content) => return Ok(Some(content)),
            Err(error) if error.is_damage() => self.damage.push(error),
            Err(error) => return Err(error),
        }
        Ok(None)
    }
}

/// Reads all files that a restore may need. Calls `progress` after each one.
pub async fn verify(
    folder: &Folder,
    mut progress: impl FnMut(&Verified),
) -> Result<Verified, Error> {
    let mut found = Verified::default();
    let Some(info) = found.note(folder.required_info().await)? else {
        return Ok(found);
    };
    found.note(folder.end().await)?;
    let copies = folder.copies().await?;
    found.damage.extend(copies.damage.iter().cloned());
    if copies.complete.is_empty() && copies.damage.is_empty() {
        found.damage.push(folder.lacks_copy(&copies));
    }
    let changes = match info.time {
        Some(_) => Vec::new(),
        None => folder.change_files(0).await?,
    };
    let listed = copies
        .complete
        .iter()
        .map(|(_, it)| it.files.len() + it.changes.len());
    (found.files, found.checked) = ((listed.sum::<usize>() + changes.len()) as u64, 0);
    for (copy, manifest) in &copies.complete {
        for name in &manifest.files {
            found.note(
                folder
                    .read_items(*copy, name, info.table.settings.schema.clone())
                    .await,
            )?;
            progress(&found);
        }
        for name in &manifest.changes {
            found.note(folder.read_changes(name).await)?;
            progress(&found);
        }
    }
    let oldest = copies.complete.first().map(|(_, it)| it);
    let mut had = oldest.map(|it| it.start.clone()).unwrap_or_default();
    let (mut follows_damage, mut resolved) = (false, None);
    let (mut lineage, mut fork) = (Lineage::default(), None);
    for (name, _) in &changes {
        let header = found
            .note(folder.read_changes(&name.to_string()).await)?
            .map(|it| it.0);
        if let Some(header) = &header {
            // Without a copy, nothing says where a source must begin.
            for (&source, &before) in header.before.iter().filter(|_| oldest.is_none()) {
                had.entry(source).or_insert(before);
            }
            if header.leaves_gap(&had) && !follows_damage {
                found.damage.push(folder.gap_before(name));
            }
            fork = fork.or_else(|| lineage.check(folder, name, header).err());
            header.advance(&mut had);
            resolved = resolved.max(header.resolved);
        }
        follows_damage = header.is_none();
        progress(&found);
    }
    found.damage.extend(fork);
    if info.time.is_none() && resolved < oldest.map(|it| it.highest) && !follows_damage {
        found
            .damage
            .push(folder.ends_after(changes.last().map_or(0, |it| it.0.number)));
    }
    Ok(found)
}

/// Fails unless all files of a copy can be read.
pub(crate) async fn read_back(
    folder: &Folder,
    (copy, manifest): &(u64, Manifest),
    schema: &KeySchema,
) -> Result<(), Error> {
    for name in &manifest.files {
        folder.read_items(*copy, name, schema.clone()).await?;
    }
    Ok(())
}
