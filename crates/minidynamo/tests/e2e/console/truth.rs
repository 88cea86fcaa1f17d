//! The console shows no old facts as present ones, and all of it can be read on a phone.

use super::{browse, console_address, write_keys};
use crate::support::{Directory, binary, dev};

#[tokio::test(flavor = "multi_thread")]
async fn a_browser_says_since_when_nothing_is_known_and_follows_restarts() {
    let directory = Directory::of_this_test();
    let path = |name: &str| directory.path().join(name).display().to_string();
    let keys = path("keys.toml");
    write_keys(&keys);
    browse("truth.cjs", &[binary().to_owned(), path("data"), keys]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_browser_shows_long_keys_and_values_on_a_small_screen_and_by_keyboard() {
    let directory = Directory::of_this_test();
    let mut dev = dev(&directory).with_variable("MINIDYNAMO_NODES", "1");
    dev.start().await;
    let url = format!("http://{}", console_address(&dev).await);
    browse("reading.cjs", &[url]).await;
    dev.terminate().await;
}
