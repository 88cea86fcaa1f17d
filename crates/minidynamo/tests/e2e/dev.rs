//! `minidynamo dev` as a user on a terminal sees it.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use rustix::process::Signal;

use crate::support::{Cli, Directory, Http, Process, free_port};

#[tokio::test(flavor = "multi_thread")]
async fn dev_is_quiet_says_that_it_runs_already_and_leaves_nothing_behind() {
    let directory = Directory::of_this_test();
    let temporary = directory.path().join("temporary");
    fs::create_dir(&temporary).unwrap();
    let remains = || fs::read_dir(&temporary).unwrap().count();
    let [listen, admin_listen] = [(); 2].map(|()| format!("127.0.0.1:{}", free_port()));
    let dev = |name| {
        Process::new(&directory, name, ["dev"])
            .with_variable("TMPDIR", temporary.to_str().unwrap())
            .with_variable("MINIDYNAMO_LISTEN", &listen)
            .with_variable("MINIDYNAMO_ADMIN_LISTEN", &admin_listen)
            .with_variable("MINIDYNAMO_DYNAMODB_LISTEN", "127.0.0.1:0")
            .with_variable("MINIDYNAMO_ROUTERS", "2")
    };

    let mut killed = dev("killed");
    killed.start().await;
    killed.kill();
    assert_eq!(remains(), 1);
    let mut running = dev("running");
    running.start().await;
    assert_eq!(remains(), 1, "what was left is gone");

    let mut second = dev("second");
    second.spawn();
    let status = second.wait_end(Duration::from_secs(20)).await;
    assert_eq!(status.code(), Some(1));
    let said = second.stderr();
    assert!(
        said.contains("already running") && said.contains("beside it: minidynamo dev --port "),
        "{said}"
    );
    assert_eq!(remains(), 1, "the data of a running one stays");

    let cli = Cli::new(running.address());
    // Each router speaks DynamoDB's protocol, and `status` says where.
    let status = cli.ok(&["status"]).await;
    let addresses = running.dynamodb_addresses();
    assert_eq!(addresses.len(), 2);
    for address in addresses {
        let address = address.trim_start_matches("http://");
        assert!(status.contains(address), "{address}: {status}");
    }
    cli.ok(&["create-table", "people"]).await;
    cli.ok(&["create-table", "people", "--if-not-exists"]).await;
    cli.ok(&["delete-table", "people"]).await;
    running.signal(Signal::TERM);
    running.terminate().await;
    assert_eq!(remains(), 0);
    let said = running.stderr();
    assert!(said.starts_with("3 data nodes; "), "{said}");
    assert!(said.contains("export AWS_ACCESS_KEY_ID=any "), "{said}");
    assert!(
        said.contains("aws dynamodb list-tables --endpoint-url http://127.0.0.1:"),
        "{said}"
    );
    assert_eq!(said.lines().count(), 6, "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn several_small_clusters_run_side_by_side_with_only_a_port() {
    let directory = Directory::of_this_test();
    let mut clusters = Vec::new();
    for name in ["first", "second"] {
        let (port, data) = (free_port().to_string(), directory.path().join(name));
        let arguments = ["dev", "--port", &port, "--data-dir", data.to_str().unwrap()];
        let mut dev = Process::new(&directory, name, arguments);
        dev.start().await;
        assert_eq!(dev.dynamodb_address(), format!("http://127.0.0.1:{port}"));
        Http::of(&dev).create_table("people").await;
        assert!(disk_use(&data) <= 64 << 20);
        clusters.push(dev);
    }
}

/// The space that a directory takes on its disk, in bytes.
pub(crate) fn disk_use(path: &Path) -> u64 {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let own = fs::metadata(path).map_or(0, |found| found.blocks() * 512);
    own + entries.map(|entry| disk_use(&entry.path())).sum::<u64>()
}
