//! The console of a cluster with TLS, which loses a data node and the newest key of its store in S3.

use super::{browse, write_keys};
use crate::backup_keys::create_key;
use crate::backups::garage::Garage;
use crate::support::{ClusterOptions, Output, admin_address, binary};

#[tokio::test(flavor = "multi_thread")]
async fn a_browser_works_over_tls_and_restores_from_s3_after_losing_a_node_and_a_key() {
    if !Garage::is_installed() {
        return;
    }
    let mut cluster = ClusterOptions::new(0, 0).prepare().await;
    let garage = Garage::start(&cluster.directory).await;
    let store = garage.place();

    let folder = cluster.directory.path().display().to_string();
    let certs = format!("{folder}/certs");
    let created = Output::of(binary(), &["certs", "create", &certs, "--hosts=127.0.0.1"]).await;
    assert_eq!(created.code, 0, "{created:?}");
    let access_keys = format!("{folder}/keys.toml");
    write_keys(&access_keys);
    let backup_keys = format!("{folder}/backup.keys");
    create_key(&backup_keys).await;

    let tls = format!("--certs={certs}/cluster");
    let shared_zookeeper = "--zookeeper-plaintext=true";
    // The fourth node has room for the replicas of the lost one.
    for _ in 0..4 {
        cluster.add_node(&[&tls, shared_zookeeper]);
    }
    cluster.add_router(&[
        &tls,
        shared_zookeeper,
        &format!("--access-keys={access_keys}"),
        &format!("--backup-store={}", store.url),
        &format!("--backup-keys={backup_keys}"),
    ]);
    for (name, value) in &store.variables {
        cluster.routers[0].set_variable(name, value);
    }
    cluster.start_all().await;

    let router = &cluster.routers[0];
    let victim = &cluster.nodes[0];
    let arguments = [
        format!("https://{}", admin_address(router)),
        binary().to_owned(),
        folder,
        router.address().to_owned(),
        router.id().to_string(),
        victim.address().trim_start_matches("https://").to_owned(),
        victim.id().to_string(),
    ];
    browse("cluster.cjs", &arguments).await;
}
