//! The paths by which items are compared and written: an attribute, or a member of a map.
//!
//! Lists and sets are single values, so these paths have no list positions. In their text, dots join
//! the names, and any name may be in double quotes: `price`, `address.city`, `labels."a.b"`.

use items::{Attributes, EncodedItem, Path, Step, Value, ValueRef, View, limits};

use super::merge::{Pair, differing};
use crate::{Error, attribute};

/// The paths in one list of a request. A statement of `bulk` is too short to name more.
pub const MAX_PATHS: usize = 4096;
/// The text of all these paths. It has room for the longest name, also in quotes.
pub const MAX_PATHS_BYTES: usize = 128 * 1024;

/// Whether a request may list paths whose texts have these lengths.
pub fn within_limits(mut lengths: impl ExactSizeIterator<Item = usize>) -> bool {
    let count = lengths.len();
    count <= MAX_PATHS && (lengths.try_fold(MAX_PATHS_BYTES, usize::checked_sub)).is_some()
}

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
pub fn set(item: &mut Attributes, path: &Path, value: Option<Value>) -> Option<()> {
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

/// The [few differences](few_differences) of two items, or else the attributes that differ.
pub fn differences(first: &EncodedItem, second: &EncodedItem) -> Vec<Path> {
    few_differences(first, second).unwrap_or_else(|| {
        let names = differing(first, second).into_keys();
        names.map(Path::attribute).collect()
    })
}

/// [All differences](for_each_difference) of two items. `None` if no request could list them.
pub fn few_differences(first: &EncodedItem, second: &EncodedItem) -> Option<Vec<Path>> {
    let mut found = Some(Vec::new());
    let mut bytes = 0;
    for_each_difference(first, second, |path| {
        if let Some(list) = &mut found {
            bytes += text(path).len();
            list.push(path.clone());
            if list.len() > MAX_PATHS || bytes > MAX_PATHS_BYTES {
                found = None;
            }
        }
    });
    found
}

/// Visits the paths at which two items differ, in order. Together they can take gigabytes.
///
/// A map that both items have is not among them, but its members are. A map that only one item has
/// is followed by its members.
pub fn for_each_difference(
    first: &EncodedItem,
    second: &EncodedItem,
    mut visit: impl FnMut(&Path),
) {
    for (name, pair) in differing(first, second) {
        visit_within(&mut Path::attribute(name), pair, &mut visit);
    }
}

/// `pair` has the different values at `path`.
fn visit_within(path: &mut Path, pair: Pair<'_>, visit: &mut impl FnMut(&Path)) {
    let [first, second] = [pair.expected, pair.wanted].map(|it| match it.map(ValueRef::view) {
        Some(View::M(members)) => Some(members),
        _ => None,
    });
    if first.is_none() || second.is_none() {
        visit(path);
    }
    for (name, pair) in differing(first.into_iter().flatten(), second.into_iter().flatten()) {
        path.steps.push(Step::Member(name.to_owned()));
        visit_within(path, pair, visit);
        path.steps.pop();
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
    fn differences_that_no_request_could_list_are_named_by_their_attributes() {
        let long = "m".repeat(MAX_PATHS_BYTES / 4 - 2);
        for (name, count, found) in [
            ("m", MAX_PATHS, MAX_PATHS),
            ("m", MAX_PATHS + 1, 1),
            (&long, 4, 4),
            (&long, 5, 1),
        ] {
            let item = |count: usize| {
                let members = (0..count).map(|it| (it.to_string(), Value::Null));
                let map = Value::M(members.collect());
                EncodedItem::encode(&Attributes::from([(name.to_owned(), map)]))
            };
            let listed = differences(&item(0), &item(count));
            assert_eq!(listed.len(), found);
            assert!(within_limits(listed.iter().map(|it| text(it).len())));
            let mut visited = 0;
            for_each_difference(&item(0), &item(count), |_| visited += 1);
            assert_eq!(visited, count);
        }
    }

    #[test]
    fn differences_descend_into_maps_but_not_into_lists() {
        let item = |text: &str| {
            let text = text.replace('\'', "\"");
            let json = Json::parse(text.as_bytes()).unwrap();
            attribute::parse_item(&json).unwrap()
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
