//! Garage, a real S3 server, on loopback. `scripts/prerequisites` installs it.

use std::fs;
use std::path::Path;

use super::{Place, WITHIN, contract};
use crate::support::{Directory, Output, Process, eventually, free_port};

const KEY: &str = "GK0123456789abcdef01234567";
const SECRET: &str = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

fn program() -> String {
    let path = crate::support::root().join("target/programs/garage/bin/garage");
    path.display().to_string()
}

pub(crate) struct Garage {
    pub(super) process: Process,
    configuration: String,
    port: u16,
}

impl Garage {
    /// Says that the test is skipped, if not.
    pub(crate) fn is_installed() -> bool {
        let exists = Path::new(&program()).exists();
        if !exists {
            skip::because("it needs garage, which scripts/test installs with micromamba");
        }
        exists
    }

    /// Starts a server with the bucket `backups`.
    pub(crate) async fn start(directory: &Directory) -> Self {
        let (root, port, rpc_port) = (directory.path().display(), free_port(), free_port());
        let configuration = format!("{root}/garage.toml");
        let settings = format!(
            r#"
            metadata_dir = "{root}/garage/meta"
            data_dir = "{root}/garage/data"
            db_engine = "sqlite"
            replication_factor = 1
            rpc_bind_addr = "127.0.0.1:{rpc_port}"
            rpc_public_addr = "127.0.0.1:{rpc_port}"
            rpc_secret = "{SECRET}"
            [s3_api]
            api_bind_addr = "127.0.0.1:{port}"
            s3_region = "garage"
            "#
        );
        fs::write(&configuration, settings).unwrap();
        let mut process = Process::new(directory, "garage", ["-c", &configuration, "server"]);
        process.set_binary(&program());
        process.spawn();
        let garage = Self {
            process,
            configuration,
            port,
        };
        let node = garage.command("node id --quiet").await;
        let (node, _) = node.split_once('@').unwrap();
        for command in [
            &format!("layout assign --zone here --capacity 1G {node}"),
            "layout apply --version 1",
            &format!("key import --yes {KEY} {SECRET}"),
            "bucket create backups",
            &format!("bucket allow --read --write backups --key {KEY}"),
        ] {
            garage.command(command).await;
        }
        garage
    }

    /// Repeats a command until the server has started.
    async fn command(&self, words: &str) -> String {
        let mut arguments = vec!["-c", &self.configuration];
        arguments.extend(words.split(' '));
        eventually(words, WITHIN, || async {
            let output = Output::of(&program(), &arguments).await;
            (output.code == 0)
                .then_some(output.stdout)
                .ok_or(output.stderr)
        })
        .await
    }

    pub(crate) fn place(&self) -> Place {
        Place {
            url: "s3://backups/of/bank".to_owned(),
            variables: self.variables(SECRET),
        }
    }

    pub(super) fn wrong_keys(&self) -> Vec<(String, String)> {
        self.variables("wrong")
    }

    fn variables(&self, secret: &str) -> Vec<(String, String)> {
        let endpoint = format!("http://127.0.0.1:{}", self.port);
        let variables = [
            ("AWS_ENDPOINT_URL", &*endpoint),
            ("AWS_REGION", "garage"),
            ("AWS_ACCESS_KEY_ID", KEY),
            ("AWS_SECRET_ACCESS_KEY", secret),
            ("AWS_EC2_METADATA_DISABLED", "true"),
            // These would come from the developer's shell.
            ("AWS_ENDPOINT_URL_S3", ""),
            ("AWS_SESSION_TOKEN", ""),
            ("NO_PROXY", "127.0.0.1"),
            // Plain HTTP must work without CA certificates.
            ("SSL_CERT_FILE", "/dev/null"),
            ("SSL_CERT_DIR", ""),
        ];
        let owned = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        owned.into()
    }

    /// Checks the crate `objects` against this server.
    pub(super) async fn check_contract(&self) {
        let open = |url, secret| objects::open_with(url, self.variables(secret)).unwrap();
        contract::check(&*open("s3://backups", SECRET)).await;
        contract::check(&*open("s3://backups/a prefix/", SECRET)).await;
        for (url, secret, said) in [
            ("s3://missing", SECRET, "no such bucket"),
            ("s3://backups", "wrong", "refuses our keys"),
        ] {
            for failure in contract::failures(&*open(url, secret), "a").await {
                assert!(
                    failure.contains(said) && !failure.contains(KEY),
                    "{failure}"
                );
            }
        }
        self.command("bucket set-quotas backups --max-size 1KiB")
            .await;
        let store = open("s3://backups", SECRET);
        let failure = store.put("a", vec![0; 2048].into()).await.unwrap_err();
        assert!(failure.0.contains("is full"), "{failure}");
        self.command("bucket set-quotas backups --max-size none")
            .await;
    }
}
