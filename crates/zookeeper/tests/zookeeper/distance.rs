//! One server is near, and another one distant.

use std::time::Duration;

use coordination::Coordination;
use futures::future::join_all;
use zookeeper::testing::{Proxy, ZooKeeperServer, eventually};
use zookeeper::{ConnectOptions, ZooKeeper};

const DELAY: Duration = Duration::from_millis(200);

async fn connect(hosts: &str) -> ZooKeeper {
    ZooKeeper::connect(ConnectOptions::new(hosts))
        .await
        .unwrap()
}

async fn is_distant(session: &ZooKeeper) -> bool {
    for _ in 0..3 {
        session.get("/").await.unwrap();
    }
    session.round_trip().is_some_and(|it| it >= DELAY)
}

#[tokio::test]
async fn a_session_prefers_the_near_server_and_tells_its_distance_after_a_failover() {
    if zookeeper::testing::is_missing() {
        return;
    }
    let server = ZooKeeperServer::start().await;
    let (near, far) = tokio::join!(Proxy::to(server.port()), Proxy::to(server.port()));
    far.delay_answers(DELAY);
    assert!(is_distant(&connect(&far.hosts()).await).await);

    // A proxy accepts connections at once. So a third server, which is down, is the one that does not.
    let down = zookeeper::testing::free_port();
    let hosts = format!("{},{},127.0.0.1:{down}", near.hosts(), far.hosts());
    let sessions = join_all((0..24).map(|_| connect(&hosts))).await;
    let distant = join_all(sessions.iter().map(is_distant)).await;
    // By chance alone, it would be every second one.
    assert!(distant.iter().filter(|it| **it).count() < 4, "{distant:?}");

    let session = &sessions[distant.iter().position(|it| !it).unwrap()];
    near.cut_off();
    eventually("the new distance", 100 * DELAY, || is_distant(session)).await;
}
