//! The checks around a restart: `ok-to-stop`, systemd's readiness, a wrong chroot, `/health/serving`.

use std::time::Duration;

use tokio::net::UnixDatagram;

use crate::support::{ClusterOptions, admin_address, eventually, http_get};

const TIMEOUT: Duration = Duration::from_mins(1);

#[tokio::test(flavor = "multi_thread")]
async fn the_cluster_says_what_is_safe() {
    let mut cluster = ClusterOptions::new(3, 1).start().await;
    let cli = cluster.cli();
    cli.ok(&["create-table", "people"]).await;
    let [first, second] = [0, 1].map(|it| cluster.nodes[it].address().replace("http://", ""));
    cli.run(&["ok-to-stop", "127.0.0.1"])
        .await
        .assert_failed(1, "ZooKeeper would keep only 0 of 1");
    cli.run(&["ok-to-stop", "misspelt", "--wait"])
        .await
        .assert_failed(1, "no data node or machine");
    cli.run(&["ok-to-stop", &first, "--wait", "10m"])
        .await
        .assert_failed(1, "write --wait=10m");
    cli.ok(&["ok-to-stop", &first, "--wait", "--hold=1h", "--owner=ada"])
        .await;
    cli.run(&["ok-to-stop", &second])
        .await
        .assert_failed(1, "ada holds");
    cli.run(&["ok-to-stop", "--release"])
        .await
        .assert_failed(4, "ada holds");

    cluster.nodes[0].terminate().await;
    let mistyped = cluster.connect_string() + "db";
    let data_dir = cluster.data_dir(0).display().to_string();
    let start = [
        "datanode",
        "--listen=127.0.0.1:0",
        "--admin-listen=127.0.0.1:0",
        "--data-dir",
        &data_dir,
        "--zookeeper",
        &mistyped,
    ];
    for (flags, said) in [
        (&[][..], "correct the path"),
        (&["--data-mount", &data_dir], "no disk is mounted"),
    ] {
        let refused = cli.run(&[&start, flags].concat()).await;
        assert!(
            refused.code == 1 && refused.stderr.contains(said),
            "{refused:?}"
        );
    }

    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("notify");
    let systemd = UnixDatagram::bind(&path).unwrap();
    cluster.nodes[0].set_variable("NOTIFY_SOCKET", path.to_str().unwrap());
    cluster.nodes[0].start().await;
    let mut message = [0; 7];
    tokio::time::timeout(TIMEOUT, systemd.recv(&mut message))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(&message, b"READY=1");
    let health = http_get(admin_address(&cluster.nodes[0]), "/health/caught-up")
        .await
        .unwrap();
    assert!(health.contains(" 200 "), "{health}");
    cli.ok(&["ok-to-stop", &second, "--wait", "--hold=1h"])
        .await;
    assert_eq!(
        cli.ok(&["ok-to-stop", "--release"]).await,
        "released the hold\n"
    );

    let router = &cluster.routers[0];
    let ports = [
        admin_address(router),
        router.dynamodb_address().replace("http://", ""),
    ];
    let answers = async |path: &str, status: &str| {
        for port in &ports {
            eventually(path, TIMEOUT, || async {
                let response = http_get(port, path).await.unwrap();
                response.contains(status).then_some(()).ok_or(response)
            })
            .await;
        }
    };
    cluster.nodes[1].kill();
    cluster.nodes[2].pause();
    answers("/health/serving", " 503 ").await;
    answers("/health/ready", " 200 ").await;
    cluster.nodes[2].resume();
    answers("/health/serving", " 200 ").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_frozen_node_may_stop_with_a_warning() {
    let cluster = ClusterOptions::new(3, 1)
        .session_timeout("40s")
        .start()
        .await;
    let cli = cluster.cli();
    cli.ok(&["create-table", "people"]).await;
    let frozen = cluster.nodes[0].address().replace("http://", "");
    cluster.nodes[0].pause();
    let answer = cli.run(&["ok-to-stop", &frozen, "--wait"]).await;
    assert_eq!(answer.code, 0, "{answer:?}");
    assert!(
        answer.stderr.contains("its next start is unchecked"),
        "{answer:?}"
    );
}
