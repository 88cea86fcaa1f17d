//! Lists the stacks in a cloud assembly, which is the folder that CDK synthesises.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value;
use templates::Origin;

use crate::error::{Error, quoted};
use crate::find::{self, Source};

const MANIFEST: &str = "manifest.json";
const TEMPLATE: &str = ".template.json";

pub(crate) fn is_assembly(folder: &Path) -> bool {
    folder.join("cdk.out").is_file() && folder.join(MANIFEST).is_file()
}

/// `environment` has the form `aws://ACCOUNT/REGION`.
fn stack(name: &str, environment: &str) -> Origin {
    let values = environment.split('/').skip(2);
    let values = ["AWS::AccountId", "AWS::Region"].into_iter().zip(values);
    let values = values.filter(|it| !it.1.starts_with("unknown-"));
    Origin::Cdk {
        name: name.to_owned(),
        environment: values.map(|it| (it.0.into(), it.1.into())).collect(),
    }
}

/// The templates of stacks, and the folders of stages, in the order of their names.
///
/// CDK leaves the files of removed stacks behind, so only those in the manifest count.
fn artifacts(folder: &Path) -> Result<BTreeMap<PathBuf, Option<Origin>>, Error> {
    let manifest: Value = find::manifest(&folder.join(MANIFEST))?;
    let mut found = BTreeMap::new();
    let Some(artifacts) = manifest["artifacts"].as_object() else {
        for path in find::entries(folder)? {
            let name = path
                .file_name()
                .and_then(|it| it.to_str()?.strip_suffix(TEMPLATE));
            if name.is_some() || is_assembly(&path) {
                found.insert(path.clone(), name.map(|it| stack(it, "")));
            }
        }
        return Ok(found);
    };
    for (id, artifact) in artifacts {
        let properties = &artifact["properties"];
        let (file, origin) = match artifact["type"].as_str() {
            Some("aws:cloudformation:stack") => {
                let name = properties["stackName"].as_str().unwrap_or(id);
                let environment = artifact["environment"].as_str().unwrap_or_default();
                (&properties["templateFile"], Some(stack(name, environment)))
            }
            Some("cdk:cloud-assembly") => (&properties["directoryName"], None),
            _ => continue,
        };
        let file = file.as_str().unwrap_or_default();
        let missing = |_| {
            Error::new(
                folder.display(),
                format!("{} is missing: run `cdk synth`", quoted(file)),
            )
        };
        found.insert(find::part(folder, file).map_err(missing)?, origin);
    }
    Ok(found)
}

pub(crate) fn sources(folder: &Path, depth: usize, found: &mut Vec<Source>) -> Result<(), Error> {
    for (path, origin) in artifacts(folder)? {
        match origin {
            Some(origin) => found.push(Source {
                files: vec![(path, None)],
                origin,
                ..Source::default()
            }),
            None => find::sources(&path, depth + 1, found)?,
        }
    }
    Ok(())
}
