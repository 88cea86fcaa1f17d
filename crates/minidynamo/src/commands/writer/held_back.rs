//! Whether the item of a finished line is as it was before that line's write. It does no I/O.
//!
//! Then a client has changed it back, or the earlier run has written to a copy of the cluster. The
//! writer can't tell which. So it neither writes the line, nor counts it as finished.

use dynamodb::replace::paths;
use items::{Attributes, EncodedItem, Path, Value};

use super::Direction;
use super::change::Change;

/// Whether a path in which the line's images differ has its expected value in the `present` item,
/// or an item that the line has created is absent.
pub(super) fn is_back(line: &Change, direction: Direction, present: Option<&EncodedItem>) -> bool {
    let expected = line.expected(direction);
    let wanted = line.wanted(direction);
    if line.is_blind() {
        // Any other item may be the old one.
        return present != wanted;
    }
    if present == wanted {
        return false;
    }
    let (Some(expected), Some(present)) = (expected, present) else {
        return expected == present;
    };
    // Each item under this key has the key's attributes, so they show nothing unless they are all.
    if wanted.is_none() && *expected == line.keys {
        return true;
    }
    let expected = expected.decode();
    let wanted = wanted.unwrap_or(&line.keys).decode();
    let present = present.decode();
    let Some(chosen) = &line.paths else {
        return is_any_member_back(&expected, &wanted, &present);
    };
    let has_its_map = |path: &&Path| {
        paths::parent(path).is_none_or(|it| members(paths::get(&present, &it)).is_some())
    };
    chosen.iter().filter(has_its_map).any(|path| {
        is_value_back(
            paths::get(&expected, path),
            paths::get(&wanted, path),
            paths::get(&present, path),
        )
    })
}

fn is_any_member_back(expected: &Attributes, wanted: &Attributes, present: &Attributes) -> bool {
    let only_wanted = wanted.keys().filter(|it| !expected.contains_key(*it));
    let mut names = expected.keys().chain(only_wanted);
    names.any(|it| is_value_back(expected.get(it), wanted.get(it), present.get(it)))
}

fn is_value_back(
    expected: Option<&Value>,
    wanted: Option<&Value>,
    present: Option<&Value>,
) -> bool {
    if expected == wanted {
        return false;
    }
    let empty = Attributes::new();
    present == expected
        || members(present).is_some_and(|present| {
            let expected = members(expected).unwrap_or(&empty);
            is_any_member_back(expected, members(wanted).unwrap_or(&empty), present)
        })
}

fn members(value: Option<&Value>) -> Option<&Attributes> {
    match value? {
        Value::M(members) => Some(members),
        _ => None,
    }
}
