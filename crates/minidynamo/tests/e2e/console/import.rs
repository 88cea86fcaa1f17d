//! The console reads files and explains mistakes as the command line does.

use super::{browse, console_address};
use crate::support::{Directory, binary, dev};

#[tokio::test(flavor = "multi_thread")]
async fn the_console_imports_and_explains_like_the_command_line() {
    let directory = Directory::of_this_test();
    let mut dev = dev(&directory)
        .with_variable("MINIDYNAMO_NODES", "1")
        .with_flag("--controls");
    dev.start().await;
    let arguments = [
        format!("http://{}", console_address(&dev).await),
        binary().to_owned(),
        dev.address().to_owned(),
        directory.path().display().to_string(),
        dev.dynamodb_address().to_owned(),
    ];
    browse("import.cjs", &arguments).await;
    browse("errors.cjs", &arguments).await;
    dev.terminate().await;
}
