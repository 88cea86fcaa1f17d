//! The part of a `PatchItem` that says which paths change, and on what condition.
//!
//! It judges an item in two ways that agree: as programs for the shard, and directly on an item that
//! the router has read. A decoded item can be a hundred times as large as its encoding, so a patch
//! keeps encoded values, and decodes one item at a time.

use std::collections::BTreeSet;

use items::{Attributes, Encoded, EncodedItem, Kind, Op, Path, Program, ValueRef, limits};

use super::merge::{self, Findings, Pair};
use super::{Outcome, paths};
use crate::json::Json;
use crate::partiql::Filter;
use crate::{Error, attribute, member};

/// With more paths, the programs could exceed the limit on a write's work.
const MAX_PATHS_IN_PROGRAMS: usize = 100;

#[derive(Debug, Clone)]
pub(super) struct Patch {
    changed: Changed,
    /// The paths that must have their expected values.
    checked: Vec<Place>,
    filter: Option<Filter>,
    /// The changed paths may have any value.
    overwrites: bool,
}

/// The paths that get their wanted values.
#[derive(Debug, Clone)]
enum Changed {
    /// None lies within another.
    Listed(Vec<Place>),
    /// All in which these images differ.
    Differing {
        expected: EncodedItem,
        wanted: EncodedItem,
    },
}

/// A path with its values in both images.
#[derive(Debug, Clone)]
struct Place {
    path: Path,
    expected: Option<Encoded>,
    wanted: Option<Encoded>,
}

impl Patch {
    pub(super) fn parse(request: &Json<'_>, overwrites: bool) -> Result<Self, Error> {
        let listed = parse_paths(request, "Paths")?;
        if let Some(listed) = &listed {
            member::check_length("Paths", listed.len(), paths::MAX_PATHS)?;
        }
        let checked = parse_paths(request, "CheckedPaths")?.unwrap_or_default();
        let parameters = request.get("Parameters").map(Json::as_array).transpose()?;
        let parameters = parameters.unwrap_or_default().iter().map(attribute::parse);
        let parameters = parameters.collect::<Result<_, _>>()?;
        let filter = member::text(request, "Condition")?.map(|it| Filter::bounded(it, parameters));
        let image = |name| attribute::parse_item(member::required(request, name)?);
        let expected = image("ExpectedItem")?;
        let wanted = image("Item")?;
        let checked = places(checked, &expected, &EncodedItem::default());
        let changed = match listed {
            Some(listed) => Changed::Listed(places(listed, &expected, &wanted)),
            None if expected.size().max(wanted.size()) > limits::MAX_ITEM_BYTES => {
                return Err(super::too_large());
            }
            None => Changed::Differing { expected, wanted },
        };
        Ok(Self {
            changed,
            checked,
            filter: filter.transpose()?,
            overwrites,
        })
    }

    /// The item after the write, or why there is none to make.
    pub(super) fn apply(&self, found: &EncodedItem) -> Result<Result<EncodedItem, Outcome>, Error> {
        let mut item = found.decode();
        let is_expected =
            |it: &Place| merge::is_same(paths::get(&item, &it.path), it.pair().expected);
        let is_checked = self.checked.iter().all(is_expected);
        let Some(findings) = self.changed.write(&mut item) else {
            return Ok(Err(Outcome::Conflict));
        };
        if !findings.is_changed {
            return Ok(Err(Outcome::Unchanged));
        }
        let may_write = (self.overwrites || !findings.has_other_value)
            && is_checked
            && self
                .filter
                .as_ref()
                .map_or(Ok(true), |it| it.holds(found))?;
        if !may_write {
            return Ok(Err(Outcome::Conflict));
        }
        Ok(Ok(EncodedItem::encode(&item)))
    }

    /// Without [few paths](Self::has_few_paths), it only names the attributes, which policies judge.
    pub(super) fn update(&self) -> Program {
        let Some(changed) = self.few_paths() else {
            let names = self.changed.attributes().into_iter();
            return Program(names.map(|it| Op::Remove(Path::attribute(it))).collect());
        };
        let mut ops = Vec::new();
        for Place { path, wanted, .. } in changed {
            match wanted {
                Some(value) => ops.extend([Op::Value(value.clone()), Op::Set(path.clone())]),
                None => ops.push(Op::Remove(path.clone())),
            }
        }
        Program(ops)
    }

    /// It holds exactly if [`apply`](Self::apply) returns an item. `key` names a key attribute.
    /// Without few paths, it only names attributes, as the [update](Self::update) does.
    pub(super) fn condition(&self, key: &str) -> Program {
        let is_expected = |it: &Place| has_value(&it.path, it.expected.as_ref());
        let is_wanted = |it: &Place| has_value(&it.path, it.wanted.as_ref());
        let mut ops = vec![Op::Exists(Path::attribute(key))];
        let mut require = |test: Vec<Op>| ops.extend(test.into_iter().chain([Op::And]));
        if let Some(filter) = &self.filter {
            require(filter.program().0.clone());
        }
        let Some(changed) = self.few_paths() else {
            for place in &self.checked {
                require(vec![Op::Exists(Path::attribute(&place.path.attribute))]);
            }
            return Program(ops);
        };
        for parent in changed.iter().filter_map(|it| paths::parent(&it.path)) {
            require(vec![Op::Attribute(parent), Op::HasKind(Kind::M)]);
        }
        if !self.overwrites && !mutant!(PatchWithoutCondition) {
            for place in changed {
                require([is_expected(place), is_wanted(place), vec![Op::Or]].concat());
            }
        }
        for place in &self.checked {
            require(is_expected(place));
        }
        let mut is_unfinished: Vec<_> = changed.iter().flat_map(is_wanted).collect();
        is_unfinished.extend(changed.iter().skip(1).map(|_| Op::And));
        is_unfinished.push(Op::Not);
        require(is_unfinished);
        Program(ops)
    }

    /// Whether a shard may run its programs.
    pub(super) fn has_few_paths(&self) -> bool {
        self.few_paths().is_some()
    }

    fn few_paths(&self) -> Option<&[Place]> {
        let Changed::Listed(listed) = &self.changed else {
            return None;
        };
        (listed.len() + self.checked.len() <= MAX_PATHS_IN_PROGRAMS).then_some(listed)
    }
}

impl Changed {
    /// Gives the item the wanted values. Returns `None` if it lacks the map of a path.
    fn write(&self, item: &mut Attributes) -> Option<Findings> {
        let mut findings = Findings::default();
        match self {
            Self::Listed(listed) => {
                for place in listed {
                    let pair = place.pair();
                    findings.add(paths::get(item, &place.path), pair);
                    paths::set(item, &place.path, pair.wanted.map(ValueRef::to_value))?;
                }
            }
            Self::Differing { expected, wanted } => {
                merge::merge(item, merge::differing(expected, wanted), &mut findings)?;
            }
        }
        Some(findings)
    }

    fn attributes(&self) -> BTreeSet<&str> {
        match self {
            Self::Listed(listed) => listed.iter().map(|it| it.path.attribute.as_str()).collect(),
            Self::Differing { expected, wanted } => {
                merge::differing(expected, wanted).into_keys().collect()
            }
        }
    }
}

impl Place {
    fn pair(&self) -> Pair<'_> {
        Pair {
            expected: self.expected.as_ref().map(Encoded::as_value),
            wanted: self.wanted.as_ref().map(Encoded::as_value),
        }
    }
}

/// Checks the limits before it reads a path.
fn parse_paths(request: &Json<'_>, name: &str) -> Result<Option<Vec<Path>>, Error> {
    let Some(texts) = request.get(name).map(Json::as_array).transpose()? else {
        return Ok(None);
    };
    if !paths::within_limits(texts.iter().map(|it| it.as_str().map_or(0, str::len))) {
        return Err(Error::validation(format!(
            "{name} may have at most {} paths, with {} bytes together: name their maps instead, or \
             leave out Paths to write all differences",
            paths::MAX_PATHS,
            paths::MAX_PATHS_BYTES
        )));
    }
    let parsed = texts.iter().map(|it| paths::parse(it.as_str()?));
    let parsed = parsed.collect::<Result<Vec<_>, _>>()?;
    Ok(Some(paths::outermost(parsed)))
}

fn places(listed: Vec<Path>, expected: &EncodedItem, wanted: &EncodedItem) -> Vec<Place> {
    if listed.is_empty() {
        return Vec::new();
    }
    let values_in = |image: &EncodedItem| -> Vec<_> {
        let image = image.decode();
        let values = listed.iter().map(|path| paths::get(&image, path));
        values.map(|it| it.map(Encoded::from)).collect()
    };
    let values = values_in(expected).into_iter().zip(values_in(wanted));
    let place = |(path, (expected, wanted))| Place {
        path,
        expected,
        wanted,
    };
    listed.into_iter().zip(values).map(place).collect()
}

/// The test whether a path has this value, or none.
fn has_value(path: &Path, value: Option<&Encoded>) -> Vec<Op> {
    match value {
        Some(value) => vec![
            Op::Attribute(path.clone()),
            Op::Value(value.clone()),
            Op::Equal,
        ],
        None => vec![Op::Exists(path.clone()), Op::Not],
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The values of `a` and of `m` that the tests combine. `null` stands for none.
    fn images() -> Vec<serde_json::Value> {
        let number = |it: &str| json!({ "N": it });
        let map = |it| json!({ "M": { "b": number(it) } });
        let mut images = Vec::new();
        for a in [json!(null), number("1"), number("2")] {
            for m in [
                json!(null),
                number("1"),
                json!({"M": {}}),
                map("1"),
                map("2"),
            ] {
                let mut image = json!({ "id": number("7"), "a": a, "m": m });
                image.as_object_mut().unwrap().retain(|_, it| !it.is_null());
                images.push(image);
            }
        }
        images
    }

    fn patch(request: &serde_json::Value, overwrites: bool) -> Patch {
        let text = request.to_string();
        Patch::parse(&Json::parse(text.as_bytes()).unwrap(), overwrites).unwrap()
    }

    fn item(json: &serde_json::Value) -> EncodedItem {
        attribute::parse_item(&Json::parse(json.to_string().as_bytes()).unwrap()).unwrap()
    }

    #[test]
    fn the_programs_do_what_the_router_predicts() {
        let images = images();
        let items: Vec<_> = images.iter().map(item).collect();
        for (mut request, overwrites) in [
            (json!({"Paths": ["a", "m.b"]}), false),
            (json!({"Paths": ["a", "m.b"]}), true),
            (json!({"Paths": ["m", "m.b"], "CheckedPaths": ["a"]}), false),
            (
                json!({"Paths": ["m.b"], "Condition": "a > ?", "Parameters": [{"N": "1"}]}),
                false,
            ),
        ] {
            for (expected, wanted) in images
                .iter()
                .flat_map(|a| images.iter().map(move |b| (a, b)))
            {
                request["ExpectedItem"] = expected.clone();
                request["Item"] = wanted.clone();
                let patch = patch(&request, overwrites);
                let condition = patch.condition("id");
                assert_eq!(condition.check_condition(), Ok(()));
                assert_eq!(condition.holds(&EncodedItem::default(), &mut 0), Ok(false));
                for found in &items {
                    let holds = condition.holds(found, &mut 0).unwrap();
                    let written = holds.then(|| patch.update().update(found, &mut 0).unwrap());
                    assert_eq!(
                        written,
                        patch.apply(found).unwrap().ok(),
                        "{request} {found:?}"
                    );
                }
            }
        }
    }

    #[test]
    fn a_patch_without_paths_equals_one_that_lists_all_differences() {
        let images = images();
        for (expected, wanted) in images
            .iter()
            .flat_map(|a| images.iter().map(move |b| (a, b)))
            .filter(|(a, b)| a != b)
        {
            let unlisted = json!({"ExpectedItem": expected, "Item": wanted});
            let differences = paths::differences(&item(expected), &item(wanted));
            let mut listed = unlisted.clone();
            listed["Paths"] = differences.iter().map(paths::text).collect();
            for overwrites in [false, true] {
                let [unlisted, listed] = [&unlisted, &listed].map(|it| patch(it, overwrites));
                for found in images.iter().map(item) {
                    let applied = unlisted.apply(&found).unwrap();
                    assert_eq!(applied, listed.apply(&found).unwrap(), "{listed:?}");
                }
            }
        }
    }

    #[test]
    fn policies_see_all_attributes_of_a_patch_with_many_paths() {
        let many: Vec<_> = (0..200).map(|it| format!("m.{it}")).collect();
        for listed in [json!(many), json!(null)] {
            let request = json!({
                "Paths": listed, "CheckedPaths": ["c.d"], "Condition": "f = 1",
                "ExpectedItem": {"same": {"N": "1"}}, "Item": {"m": {"M": {}}, "same": {"N": "1"}},
            });
            let patch = patch(&request, false);
            assert!(!patch.has_few_paths());
            assert_eq!(patch.update().targets().0, [Path::attribute("m")]);
            let tested = patch.condition("id").0.into_iter();
            let tested = tested.filter_map(|op| match op {
                Op::Attribute(it) | Op::Exists(it) => Some(it.attribute),
                _ => None,
            });
            assert_eq!(tested.collect::<Vec<_>>(), ["id", "f", "c"]);
        }
    }

    #[test]
    fn each_path_must_have_one_of_its_two_values() {
        let image = |a: &str, b: &str| json!({"a": {"N": a}, "m": {"M": {"b": {"N": b}}}});
        let request = json!({"Paths": ["a", "m.b"], "ExpectedItem": image("0", "0"), "Item": image("1", "1")});
        let done = Ok(item(&image("1", "1")));
        for (found, overwrites, result) in [
            (image("0", "0"), false, done.clone()),
            (image("0", "1"), false, done.clone()),
            (image("1", "1"), false, Err(Outcome::Unchanged)),
            (image("0", "2"), false, Err(Outcome::Conflict)),
            (image("0", "2"), true, done.clone()),
            (json!({"a": {"N": "0"}}), true, Err(Outcome::Conflict)),
        ] {
            let applied = patch(&request, overwrites).apply(&item(&found));
            assert_eq!(applied.unwrap(), result, "{found}");
        }
    }
}
