//! Lists the stacks in a cloud assembly, which is the folder that CDK synthesises.

use std::path::{Path, PathBuf};

use serde_json::Value;
use templates::Origin;

use crate::error::Error;
use crate::find::{self, Source};

const MANIFEST: &str = "manifest.json";
const TEMPLATE: &str = ".template.json";

pub(crate) fn is_assembly(folder: &Path) -> bool {
    folder.join("cdk.out").is_file() && folder.join(MANIFEST).is_file()
}

/// The templates with their stacks' names, and the folders of stages, in the order of their names.
///
/// CDK leaves the files of removed stacks behind, so only those in the manifest count.
fn artifacts(folder: &Path) -> Result<Vec<(PathBuf, Option<String>)>, Error> {
    let manifest: Value = find::manifest(&folder.join(MANIFEST))?;
    let mut found = Vec::new();
    let Some(artifacts) = manifest["artifacts"].as_object() else {
        for path in find::entries(folder)? {
            let name = path
                .file_name()
                .and_then(|it| it.to_str()?.strip_suffix(TEMPLATE));
            if name.is_some() || is_assembly(&path) {
                found.push((path.clone(), name.map(str::to_owned)));
            }
        }
        return Ok(found);
    };
    for (id, artifact) in artifacts {
        let properties = &artifact["properties"];
        let (file, name) = match artifact["type"].as_str() {
            Some("aws:cloudformation:stack") => {
                let name = properties["stackName"].as_str().unwrap_or(id);
                (&properties["templateFile"], Some(name.to_owned()))
            }
            Some("cdk:cloud-assembly") => (&properties["directoryName"], None),
            _ => continue,
        };
        found.push((find::part(folder, file.as_str().unwrap_or_default())?, name));
    }
    found.sort();
    Ok(found)
}

pub(crate) fn sources(folder: &Path, depth: usize, found: &mut Vec<Source>) -> Result<(), Error> {
    for (path, stack) in artifacts(folder)? {
        match stack {
            Some(name) => found.push(Source {
                files: vec![(path, None)],
                origin: Origin::Cdk(name),
                ..Source::default()
            }),
            None => find::sources(&path, depth + 1, found)?,
        }
    }
    Ok(())
}
