//! The part of a `PatchItem` that says which paths change, and on what condition.
//!
//! It judges an item in two ways that agree: as programs for the shard, and directly on an item that
//! the router has read.

use items::{Attributes, Encoded, EncodedItem, Kind, Op, Path, Program, Value};

use super::{Outcome, paths};
use crate::json::Json;
use crate::partiql::Filter;
use crate::{Error, attribute, member};

/// With more paths, the programs could exceed the limit on a write's work.
const MAX_PATHS_IN_PROGRAMS: usize = 100;

#[derive(Debug, Clone)]
pub(super) struct Patch {
    /// The paths that get their values in `wanted`. None lies within another.
    changed: Vec<Path>,
    /// The paths that must have their values in `expected`.
    checked: Vec<Path>,
    expected: Attributes,
    wanted: Attributes,
    filter: Option<Filter>,
    /// The changed paths may have any value.
    overwrites: bool,
}

impl Patch {
    pub(super) fn parse(request: &Json<'_>, overwrites: bool) -> Result<Self, Error> {
        let image = |name| attribute::parse_item(member::required(request, name)?);
        let changed = parse_paths(member::required(request, "Paths")?)?;
        member::check_length("Paths", changed.len(), usize::MAX)?;
        let checked = request.get("CheckedPaths").map(parse_paths).transpose()?;
        let parameters = request.get("Parameters").map(Json::as_array).transpose()?;
        let parameters = parameters.unwrap_or_default().iter().map(attribute::parse);
        let parameters = parameters.collect::<Result<_, _>>()?;
        let filter = member::text(request, "Condition")?.map(|it| Filter::bounded(it, parameters));
        Ok(Self {
            changed,
            checked: checked.unwrap_or_default(),
            expected: image("ExpectedItem")?.decode(),
            wanted: image("Item")?.decode(),
            filter: filter.transpose()?,
            overwrites,
        })
    }

    /// The item after the write, or why there is none to make.
    pub(super) fn apply(&self, found: &EncodedItem) -> Result<Result<EncodedItem, Outcome>, Error> {
        let present = found.decode();
        let mut patched = present.clone();
        for path in &self.changed {
            let value = paths::get(&self.wanted, path).cloned();
            if paths::set(&mut patched, path, value).is_none() {
                return Ok(Err(Outcome::Conflict));
            }
        }
        if patched == present {
            return Ok(Err(Outcome::Unchanged));
        }
        let is_as_in = |image, path| paths::get(&present, path) == paths::get(image, path);
        let is_known = |path| is_as_in(&self.expected, path) || is_as_in(&self.wanted, path);
        let may_write = (self.overwrites || self.changed.iter().all(is_known))
            && self.checked.iter().all(|it| is_as_in(&self.expected, it))
            && self
                .filter
                .as_ref()
                .map_or(Ok(true), |it| it.holds(found))?;
        if !may_write {
            return Ok(Err(Outcome::Conflict));
        }
        Ok(Ok(EncodedItem::encode(&patched)))
    }

    pub(super) fn update(&self) -> Program {
        let mut ops = Vec::new();
        for path in &self.changed {
            match paths::get(&self.wanted, path) {
                Some(value) => ops.extend([Op::Value(Encoded::from(value)), Op::Set(path.clone())]),
                None => ops.push(Op::Remove(path.clone())),
            }
        }
        Program(ops)
    }

    /// It holds exactly if [`apply`](Self::apply) returns an item. `key` names a key attribute.
    pub(super) fn condition(&self, key: &str) -> Program {
        let is_expected = |path| has_value(path, paths::get(&self.expected, path));
        let is_wanted = |path| has_value(path, paths::get(&self.wanted, path));
        let mut ops = vec![Op::Exists(Path::attribute(key))];
        let mut require = |test: Vec<Op>| ops.extend(test.into_iter().chain([Op::And]));
        for parent in self.changed.iter().filter_map(paths::parent) {
            require(vec![Op::Attribute(parent), Op::HasKind(Kind::M)]);
        }
        if !self.overwrites && !mutant!(PatchWithoutCondition) {
            for path in &self.changed {
                require([is_expected(path), is_wanted(path), vec![Op::Or]].concat());
            }
        }
        for path in &self.checked {
            require(is_expected(path));
        }
        if let Some(filter) = &self.filter {
            require(filter.program().0.clone());
        }
        let mut is_unfinished: Vec<_> = self.changed.iter().flat_map(is_wanted).collect();
        is_unfinished.extend(self.changed.iter().skip(1).map(|_| Op::And));
        is_unfinished.push(Op::Not);
        require(is_unfinished);
        Program(ops)
    }

    pub(super) fn has_few_paths(&self) -> bool {
        self.changed.len() + self.checked.len() <= MAX_PATHS_IN_PROGRAMS
    }
}

fn parse_paths(texts: &Json<'_>) -> Result<Vec<Path>, Error> {
    let parsed = texts
        .as_array()?
        .iter()
        .map(|it| paths::parse(it.as_str()?));
    Ok(paths::outermost(parsed.collect::<Result<Vec<_>, _>>()?))
}

/// The test whether a path has this value, or none.
fn has_value(path: &Path, value: Option<&Value>) -> Vec<Op> {
    match value {
        Some(value) => vec![
            Op::Attribute(path.clone()),
            Op::Value(Encoded::from(value)),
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
