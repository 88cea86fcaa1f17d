//! The paths that a line names in `Metadata.Paths`.

use std::collections::BTreeSet;

use dynamodb::json::Json;
use dynamodb::replace::paths;
use items::{EncodedItem, Path};

const FORM: &str = r#"Paths in its Metadata must look like {"L":[{"S":"price"}]}"#;

/// Reads them. If no request could list them all, their attributes stand for them.
pub(super) fn parse(
    member: &Json<'_>,
    old: Option<&EncodedItem>,
    new: Option<&EncodedItem>,
) -> Result<Vec<Path>, String> {
    let list = member.get("L").and_then(|it| it.as_array().ok());
    let list = list.filter(|it| !it.is_empty()).ok_or(FORM)?;
    let texts = list.iter().map(|it| it.get("S")?.as_str().ok());
    let texts = texts.collect::<Option<Vec<_>>>().ok_or(FORM)?;
    let parsed = texts.iter().map(|text| {
        paths::parse(text).map_err(|error| format!("Paths in its Metadata: {}", error.message))
    });
    if paths::within_limits(texts.iter().map(|it| it.len())) {
        return parsed.collect();
    }
    let mut patched = old.map_or_default(EncodedItem::decode);
    let new = new.map_or_default(EncodedItem::decode);
    let mut names = BTreeSet::new();
    for path in parsed {
        let path = path?;
        // If the path's map is missing, the comparison below decides.
        let _ = paths::set(&mut patched, &path, paths::get(&new, &path).cloned());
        names.insert(path.attribute);
    }
    if names.iter().any(|it| patched.get(it) != new.get(it)) {
        return Err(format!(
            "its Metadata names over {} Paths, or over {} bytes of them, and these are not all that differ in their attributes: name fewer",
            paths::MAX_PATHS,
            paths::MAX_PATHS_BYTES
        ));
    }
    Ok(names.into_iter().map(Path::attribute).collect())
}

/// The value that [`parse`] reads.
pub(super) fn text(chosen: &[Path]) -> String {
    let texts = chosen
        .iter()
        .map(|it| serde_json::json!({ "S": paths::text(it) }).to_string());
    format!(r#"{{"L":[{}]}}"#, texts.collect::<Vec<_>>().join(","))
}
