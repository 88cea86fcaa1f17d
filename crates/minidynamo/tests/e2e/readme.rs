//! Runs the console sessions of the documentation unchanged, with `scripts/console-session`.

use crate::support::{ClusterOptions, Directory, Output, binary, free_port, root};

async fn run(pages: &[&str], options: &[&str]) -> Output {
    let mut script = tokio::process::Command::new("python3");
    // The script must end its processes before the test gives up on it.
    script.args(["scripts/console-session", "--timeout", "600"]);
    for page in pages {
        script.arg("--page").arg(page);
    }
    script.args(options).arg(binary()).current_dir(root());
    Output::of_scenario(script).await
}

async fn check(directory: &Directory, pages: &[&str], options: &[&str]) {
    let keep = format!("--keep={}/session", directory.path().display());
    let output = run(pages, &[options, &[keep.as_str()]].concat()).await;
    assert_eq!(output.code, 0, "{}{}", output.stdout, output.stderr);
}

/// Runs a session that starts its own `dev`.
async fn check_with_dev(pages: &[&str]) {
    let directory = Directory::of_this_test();
    let [grpc, dynamodb] = [(); 2].map(|()| free_port().to_string());
    check(&directory, pages, &["--ports", &grpc, &dynamodb]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_readme_shows_what_happens_and_a_killed_cluster_has_lost_nothing() {
    check_with_dev(&["README.md"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_quick_start_leads_to_a_test_that_passes() {
    check_with_dev(&["docs/start/quick-start.md"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn plain_values_are_items_as_the_page_about_grpc_shows() {
    check_with_dev(&["docs/reference/grpc.md"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_drill_brings_back_a_deleted_table_and_a_lost_cluster() {
    check_with_dev(&["docs/guides/backups.md"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn many_items_are_changed_and_brought_back_as_the_guide_shows() {
    check_with_dev(&["docs/guides/many-items.md"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_encrypted_backup_is_verified_and_read_with_its_key() {
    check_with_dev(&["docs/operating/backup-encryption.md"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_example_of_vector_search_finds_the_films_that_it_shows() {
    check_with_dev(&["docs/guides/vectors.md"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_commands_do_what_their_documentation_shows() {
    let cluster = ClusterOptions::new(3, 2).start().await;
    let routers = cluster.router_addresses().join(",");
    let options = ["--router", routers.as_str()];
    check(
        &cluster.directory,
        &["docs/guides/command-line.md", "docs/reference/import.md"],
        &options,
    )
    .await;
}

#[tokio::test]
async fn blocks_are_read_as_commands_with_their_output() {
    let cases = [
        ("$ echo x; echo; echo y\nx\n\ny\n$ true\n", 0),
        ("$ true\n```\n```sh\n$ echo no\n", 0),
        ("$ echo 00000000000000ab\n  00000000000000cd\n", 0),
        ("$ echo http://127.0.0.1:1\nhttp://127.0.0.1:2\n", 0),
        ("$ true\n```\n```console\n$ echo 1\n0\n", 1),
        ("$ echo x \\\n  y\nx y\n", 0),
        ("$ exit\n", 1),
        ("", 1),
    ];
    let page = tempfile::NamedTempFile::new().unwrap();
    for (block, code) in cases {
        std::fs::write(page.path(), format!("# T\n\n```console\n{block}```\n")).unwrap();
        let output = run(&[page.path().to_str().unwrap()], &[]).await;
        assert_eq!(output.code, code, "{block}{output:?}");
    }
}
