//! The console's forms give the right result on their default path.

use super::{browse, console_address, write_keys};
use crate::support::{Directory, dev};

#[tokio::test(flavor = "multi_thread")]
async fn no_form_sets_a_trap() {
    let directory = Directory::of_this_test();
    let keys = directory.path().join("keys.toml").display().to_string();
    write_keys(&keys);
    let mut dev = dev(&directory)
        .with_variable("MINIDYNAMO_NODES", "1")
        .with_variable("MINIDYNAMO_ACCESS_KEYS", &keys);
    dev.start().await;
    let url = format!("http://{}", console_address(&dev).await);
    browse("forms.cjs", &[url]).await;
    dev.terminate().await;
}
