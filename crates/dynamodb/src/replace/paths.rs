//! The paths by which items are compared and written: an attribute, or a member of a map.
//!
//! Lists and sets are single values, so these paths have no list positions. In their text, dots join
//! the names, and any name may be in double quotes: `price`, `address.city`, `labels."a.b"`.

use std::collections::BTreeSet;

use items::{Attributes, Path, Step, Value, limits};

use crate::{Error, attribute};

/// Reads the text of a path.
pub fn parse(text: &str) -> Result<Path, Error> {
    let invalid = |problem: &str| Error::validation(format!("invalid path: {problem}"));
    let mut names = Vec::new();
    let mut rest = Some(text);
    while let Some(text) = rest {
        let (name, after) = first_name(text).map_err(invalid)?;
        attribute::check_name(&name)?;
        if names.len() == limits::MAX_DEPTH {
            return Err(invalid("it has more levels than an item"));
        }
        names.push(name);
        rest = after.strip_prefix('.');
        if rest.is_none() && !after.is_empty() {
            return Err(invalid("a dot must follow a name in double quotes"));
        }
    }
    let mut names = names.into_iter();
    Ok(Path {
        attribute: names.next().unwrap_or_default(),
        steps: names.map(Step::Member).collect(),
    })
}

/// The name with which the text begins, and the text after it.
fn first_name(text: &str) -> Result<(String, &str), &'static str> {
    let Some(mut rest) = text.strip_prefix('"') else {
        let (name, rest) = text.split_at(text.find('.').unwrap_or(text.len()));
        if name.contains('[') {
            return Err("a list is a single value, so name it without a position");
        }
        if name.is_empty() || name.contains('"') {
            return Err(r#"it looks like price, address.city or labels."a.b""#);
        }
        return Ok((name.to_owned(), rest));
    };
    let mut name = String::new();
    loop {
        let (part, after) = rest.split_once('"').ok_or("a double quote is missing")?;
        name.push_str(part);
        let Some(after_doubled) = after.strip_prefix('"') else {
            return Ok((name, after));
        };
        name.push('"');
        rest = after_doubled;
    }
}

/// The text that [`parse`] reads.
pub fn text(path: &Path) -> String {
    let quoted = |name: &String| {
        if name.contains(['.', '"', '[']) {
            format!("\"{}\"", name.replace('"', "\"\""))
        } else {
            name.clone()
        }
    };
    names(path).map(quoted).collect::<Vec<_>>().join(".")
}

/// The names up to the first list position.
fn names(path: &Path) -> impl Iterator<Item = &String> {
    let members = path.steps.iter().map_while(|step| match step {
        Step::Member(name) => Some(name),
        Step::Element(_) => None,
    });
    [&path.attribute].into_iter().chain(members)
}

/// The path of the outermost list in which this path ends, or else the path.
pub fn without_positions(path: &Path) -> Path {
    let mut cut = path.clone();
    cut.steps.truncate(names(path).count() - 1);
    cut
}

/// The path of the map that has this member. `None` for an attribute.
pub fn parent(path: &Path) -> Option<Path> {
    let mut parent = path.clone();
    parent.steps.pop().map(|_| parent)
}

/// Whether `inner` is `outer`, or lies within it.
pub fn contains(outer: &Path, inner: &Path) -> bool {
    outer.attribute == inner.attribute && inner.steps.starts_with(&outer.steps)
}

/// These paths in order, without those that lie within another one.
pub fn outermost(paths: impl IntoIterator<Item = Path>) -> Vec<Path> {
    let mut paths = Vec::from_iter(paths);
    paths.sort_unstable();
    paths.dedup_by(|next, kept| contains(kept, next));
    paths
}

/// The value at a path.
pub fn get<'a>(item: &'a Attributes, path: &Path) -> Option<&'a Value> {
    let mut value = item.get(&path.attribute)?;
    for name in names(path).skip(1) {
        value = members(Some(value))?.get(name)?;
    }
    Some(value)
}

/// Sets or removes the value at a path. Returns `None` if the item lacks the path's map.
pub(super) fn set(item: &mut Attributes, path: &Path, value: Option<Value>) -> Option<()> {
    let mut map = item;
    let mut name = &path.attribute;
    for next in names(path).skip(1) {
        let Value::M(inner) = map.get_mut(name)? else {
            return None;
        };
        map = inner;
        name = next;
    }
    match value {
        Some(value) => map.insert(name.clone(), value),
        None => map.remove(name),
    };
    Some(())
}

/// The paths at which two items differ, in order.
///
/// A map that both items have is not among them, but its members are. A map that only one item has
/// is followed by its members.
pub fn differences(first: &Attributes, second: &Attributes) -> Vec<Path> {
    let mut found = Vec::new();
    add_differences(None, first, second, &mut found);
    found
}

fn add_differences(
    map: Option<&Path>,
    first: &Attributes,
    second: &Attributes,
    found: &mut Vec<Path>,
) {
    let empty = Attributes::new();
    for name in first.keys().chain(second.keys()).collect::<BTreeSet<_>>() {
        if first.get(name) == second.get(name) {
            continue;
        }
        let path = match map.cloned() {
            Some(mut path) => {
                path.steps.push(Step::Member(name.clone()));
                path
            }
            None => Path::attribute(name),
        };
        let first = members(first.get(name));
        let second = members(second.get(name));
        if first.is_none() || second.is_none() {
            found.push(path.clone());
        }
        let first = first.unwrap_or(&empty);
        add_differences(Some(&path), first, second.unwrap_or(&empty), found);
    }
}

fn members(value: Option<&Value>) -> Option<&Attributes> {
    match value? {
        Value::M(members) => Some(members),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::Json;

    #[test]
    fn a_path_is_read_and_written_back() {
        for (given, names_in_it, written) in [
            ("first name", &["first name"][..], "first name"),
            (r#""value".b-c"#, &["value", "b-c"], "value.b-c"),
            (r#"m."a.b""#, &["m", "a.b"], r#"m."a.b""#),
            (r#""""[0]""#, &[r#""[0]"#], r#""""[0]""#),
        ] {
            let path = parse(given).unwrap();
            assert_eq!(names(&path).collect::<Vec<_>>(), names_in_it);
            assert_eq!(text(&path), written);
        }
        let too_deep = ["a"; limits::MAX_DEPTH + 1].join(".");
        for bad in ["", "a.", ".a", "a[0]", "\"a", "\"a\"b", "a\"", &too_deep] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn differences_descend_into_maps_but_not_into_lists() {
        let item = |text: &str| {
            let text = text.replace('\'', "\"");
            let json = Json::parse(text.as_bytes()).unwrap();
            attribute::parse_item(&json).unwrap().decode()
        };
        let first = item(
            "{'both':{'M':{'a':{'N':'1'},'b':{'N':'1'}}},'list':{'L':[{'N':'1'}]},'same':{'N':'1'}}",
        );
        let second = item(
            "{'both':{'M':{'a':{'N':'2'},'b':{'N':'1'}}},'list':{'L':[]},'same':{'N':'1.0'},
              'new':{'M':{'x':{'NULL':true}}}}",
        );
        let found = differences(&first, &second);
        let texts = |paths: &[Path]| paths.iter().map(text).collect::<Vec<_>>();
        assert_eq!(texts(&found), ["both.a", "list", "new", "new.x"]);
        assert_eq!(texts(&outermost(found)), ["both.a", "list", "new"]);
    }
}
