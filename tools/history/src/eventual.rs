//! Checks eventually consistent reads: even a stale read returns only values that were written to
//! its key.
//!
//! Any replica may answer an eventually consistent read, however far behind it is. So the read may
//! return any value that the key ever had, or none (every key is absent at first). It must never
//! return
//!
//! | | what | name in the literature |
//! |---|---|---|
//! | 1 | a value that was never written | thin-air read, corruption |
//! | 2 | the value of a put that was refused | aborted read (Adya 1999: G1a) |
//! | 3 | a value that was put under another key, or into another table | |
//! | 4 | a value before its put began | read from the future |
//!
//! The same rules apply to consistent reads and `TransactGet`, and are checked for them too. The
//! message is more specific than "not linearizable".
//!
//! # Algorithm
//!
//! Builds a table from each value to the writes of that value, then checks each read against it.
//!
//! # Caveats
//!
//! If several operations write the same value, one possible writer is enough. Monotonic reads are
//! not promised, because different replicas may answer two eventually consistent reads.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::render::{brief, place, text};
use crate::touch::{Effect, Fate, Touch, touches};
use crate::{Checked, History, Violation};

/// The name of the property.
pub const PROPERTY: &str = "eventual-reads";

/// Checks that every value that was read had been written to that key before.
pub fn check(history: &History) -> Result<Checked, Violation> {
    let touches = touches(history, PROPERTY)?;
    let writers = writers(&touches);
    let mut places = std::collections::BTreeSet::new();
    let mut operations = 0;
    for read in &touches {
        let Effect::Read { found, .. } = read.effect else {
            continue;
        };
        operations += 1;
        places.insert(read.place);
        if let Some((value, _)) = found {
            let writers = writers.get(value).map_or(&[][..], Vec::as_slice);
            written(read, value, writers)?;
        }
    }
    let keys = places.len();
    Ok(Checked { operations, keys })
}

/// A put of a value.
struct Writer<'h> {
    touch: Touch<'h>,
    refused: bool,
}

fn writers<'h>(touches: &[Touch<'h>]) -> BTreeMap<&'h Bytes, Vec<Writer<'h>>> {
    let mut writers: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for touch in touches {
        if let Effect::Write {
            value: Some(value),
            fate,
            ..
        } = touch.effect
        {
            writers.entry(value).or_default().push(Writer {
                touch: *touch,
                refused: fate == Fate::Refused,
            });
        }
    }
    writers
}

fn written(read: &Touch<'_>, value: &Bytes, writers: &[Writer<'_>]) -> Result<(), Violation> {
    let here = || {
        let same = |writer: &&Writer<'_>| writer.touch.place == read.place;
        writers.iter().filter(same)
    };
    if here().any(|writer| !writer.refused && writer.touch.invoked() <= read.end()) {
        return Ok(());
    }
    let shown = format!(
        "{} shows {} under {}",
        brief(read.operation),
        text(value),
        place(read.place.0, read.place.1)
    );
    let (why, writer) = if let Some(writer) = here().find(|writer| writer.refused) {
        ("its put was refused (aborted read)", Some(writer))
    } else if let Some(writer) = here().next() {
        ("its put had not begun (read from the future)", Some(writer))
    } else if let Some(writer) = writers.first() {
        let same_table = writer.touch.place.0 == read.place.0;
        let why = if same_table {
            "it was put under another key"
        } else {
            "it was put into another table"
        };
        (why, Some(writer))
    } else {
        ("no client ever wrote it (corruption)", None)
    };
    let operations = [read.operation]
        .into_iter()
        .chain(writer.map(|writer| writer.touch.operation));
    Err(Violation::broken(
        PROPERTY,
        format!("{shown}, but {why}"),
        operations,
    ))
}
