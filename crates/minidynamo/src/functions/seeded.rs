//! The variables and roles that the templates of a seed give their functions.

use std::collections::BTreeMap;
use std::path::PathBuf;

use transfer::Function;

use super::timeouts::seed_input;

/// The functions, for each of their names. It reads only the templates among the files, and
/// leaves all errors and warnings to the import of the seed.
pub(crate) fn of_seed(paths: &[PathBuf], parameters: &[String]) -> BTreeMap<String, Function> {
    let found = seed_input(paths, parameters).map(|(input, options)| input.functions(&options));
    found.and_then(Result::ok).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_templates_of_a_seed_give_the_variables() {
        let folder = tempfile::tempdir().unwrap();
        let template = "Parameters: {Stage: {Type: String}}
Resources:
  Ship: {Type: AWS::Lambda::Function, Properties: {Environment: {Variables: {STAGE: !Ref Stage}}}}";
        let paths = [("items.json", "{\"id\": 1}"), ("t.yaml", template)].map(|(name, text)| {
            let path = folder.path().join(name);
            std::fs::write(&path, text).unwrap();
            path
        });
        let found = of_seed(&paths, &["Stage=test".to_owned()]);
        assert_eq!(found["Ship"].variables["STAGE"], "test");
        assert!(of_seed(&paths[..1], &[]).is_empty());
    }
}
