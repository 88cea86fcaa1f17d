//! Data directories of `dev` that earlier releases wrote. All were ended by `SIGKILL`.

use std::path::PathBuf;
use std::process::Command;

use serde_json::Value;

use super::{Cli, Directory, crate_folder, table_files_in};

/// A data directory with three nodes, and a description of its content.
pub(crate) struct Sample {
    pub(crate) data: PathBuf,
    /// `plain` has the tables of plain values, and `tables` the others.
    pub(crate) expected: Value,
}

impl Sample {
    /// Unpacks the sample of a release.
    pub(crate) fn of(release: &str, directory: &Directory) -> Self {
        let name = format!("tests/e2e/upgrade/dev-{release}.tar.xz");
        let mut tar = Command::new("tar");
        tar.args(["--extract", "--no-same-owner", "--touch", "--file"]);
        tar.arg(crate_folder().join(name));
        assert!(
            tar.arg("-C")
                .arg(directory.path())
                .status()
                .unwrap()
                .success()
        );
        let expected = std::fs::read(directory.path().join("expected.json")).unwrap();
        Self {
            data: directory.path().join("data"),
            expected: serde_json::from_slice(&expected).unwrap(),
        }
    }

    /// Checks that the release has written table files on each node, and not only journals.
    pub(crate) fn assert_table_files(&self) {
        for node in ["node-1", "node-2", "node-3"] {
            assert!(!table_files_in(&self.data.join(node)).is_empty(), "{node}");
        }
    }

    /// Checks that a cluster has exactly the sample's plain values, in as many shards.
    pub(crate) async fn assert_plain_values(&self, router: &str) {
        let client = client::Client::connect([router]).unwrap();
        for (name, table) in self.expected["plain"].as_object().unwrap() {
            let items = table["items"].as_object().unwrap();
            for (key, item) in items {
                let found = client.get(name, key.clone(), client::Consistency::Strong);
                let found = found.await.unwrap().unwrap().value;
                assert_eq!(found, item["value"].as_str().unwrap(), "{name} {key}");
            }
            let exported = Cli::new(router).ok(&["export", name]).await;
            assert_eq!(exported.lines().count(), items.len(), "{name}");
            let shards = client.describe_table(name).await.unwrap().shards;
            assert_eq!(
                shards.len(),
                table["summary"]["shards"].as_array().unwrap().len()
            );
        }
    }
}
