//! Runs the console sessions of the documentation unchanged.

use std::path::Path;

use crate::support::{BINARY, ClusterOptions, Directory, Machine, Output, free_port};

const README: &str = include_str!("../../../../README.md");
const COMMAND_LINE: &str = include_str!("../../../../docs/command-line.md");
const DYNAMODB: &str = include_str!("../../../../docs/dynamodb.md");
const BACKUPS: &str = include_str!("../../../../docs/backups.md");
const VECTORS: &str = include_str!("../../../../docs/vectors.md");

/// A command with its documented output.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Step {
    command: String,
    shown: String,
}

/// The commands in all `console` blocks of a page.
fn steps(page: &str) -> Vec<Step> {
    let blocks = page.split("```console\n").skip(1);
    let lines = blocks.flat_map(|block| block.split("```").next().unwrap().lines());
    let mut steps: Vec<Step> = Vec::new();
    for line in lines {
        if let Some(command) = line.strip_prefix("$ ") {
            steps.push(Step {
                command: command.to_owned(),
                shown: String::new(),
            });
        } else {
            let step = steps.last_mut().expect("a command before its output");
            step.shown.push_str(line);
            step.shown.push('\n');
        }
    }
    steps
}

/// Replaces what differs from run to run: ids, ports, times. The widths of columns depend on them,
/// so spaces are normalised too.
fn masked(text: &str) -> String {
    let line = |line: &str| {
        let words = line.split_whitespace().map(|word| {
            let hexadecimal = |b: u8| b.is_ascii_digit() || (b'a'..=b'f').contains(&b);
            // The folder of an archive begins with its cluster's id.
            let first = word.split('/').next().unwrap_or(word);
            if first.len() == 16 && first.bytes().all(hexadecimal) {
                "ID".to_owned()
            } else if let Some((table, _)) = word.split_once("/backup/") {
                format!("{table}/backup/ID")
            } else if let Some((host, _)) = word.rsplit_once("127.0.0.1:") {
                format!("{host}ADDRESS")
            } else if word.starts_with(|c: char| c.is_ascii_digit())
                && word.matches(['-', ':']).count() == 2
            {
                "TIME".to_owned()
            } else {
                word.to_owned()
            }
        });
        words.collect::<Vec<_>>().join(" ")
    };
    text.lines().map(line).collect::<Vec<_>>().join("\n")
}

/// Waits until all replicas have applied the earlier writes.
const ALL_HAVE_IT: &str = "minidynamo describe-table people --verify >/dev/null";

/// Whether the command is an eventual read. Any replica may answer it, and on a busy machine that
/// replica may be behind.
fn is_eventual(command: &str) -> bool {
    command.starts_with("minidynamo get ") && !command.contains("--consistent")
}

/// Converts a command to a form that a test can run.
fn runnable(command: &str) -> String {
    if let Some(dev) = command.strip_suffix(" &")
        && dev.starts_with("minidynamo dev")
    {
        // A user sees when the process is ready, and stops it. The test has to do both.
        return format!(
            "rm -f ready; setpriv --pdeathsig KILL {dev} >ready 2>log &\n\
             until grep -s ready: ready; do kill -0 $! || {{ cat log; exit; }}; sleep 0.1; done"
        );
    }
    command.replace(
        "sleep 1;",
        "until [ -s confirmed ]; do sleep 0.1; done; sleep 1;",
    )
}

/// Runs commands in one shell and compares their output.
async fn check(directory: &Directory, session: &[Step], variables: &[(&str, &str)]) {
    let checkout = directory.path().join("checkout");
    std::fs::create_dir_all(&checkout).unwrap();
    let built = Path::new(BINARY).parent().unwrap().display();
    // Debian's `aws` is version 2. An older one may come first.
    let path = format!(
        "{built}:/usr/bin:{}",
        std::env::var("PATH").unwrap_or_default()
    );
    let mark = "--- next step ---\n";
    let step = |Step { command, .. }: &Step| {
        let before = if is_eventual(command) {
            ALL_HAVE_IT
        } else {
            ""
        };
        let mark = mark.escape_default();
        format!("printf -- '{mark}'\n{before}\n{}\n", runnable(command))
    };
    let script = session.iter().map(step).collect::<Vec<_>>().concat();
    let end = "jobs=$(jobs -p); [ -z \"$jobs\" ] || kill $jobs 2>/dev/null; wait 2>/dev/null";
    let mut shell = tokio::process::Command::new("bash");
    shell
        .arg("-c")
        .arg(format!("exec 2>&1\n{script}\nexec >/dev/null\n{end}"))
        .current_dir(&checkout)
        .env("PATH", path)
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .envs(variables.iter().copied());
    let output = Output::of_command(shell).await;
    let printed = output.stdout.split(mark).skip(1);
    // The shell reports killed jobs.
    let told = |line: &&str| !line.contains(" Killed ");
    let printed: Vec<_> = printed
        .map(|printed| printed.lines().filter(told).collect::<Vec<_>>().join("\n"))
        .collect();
    assert_eq!(printed.len(), session.len(), "{printed:#?}");
    for (step, printed) in session.iter().zip(printed) {
        assert_eq!(
            masked(&printed),
            masked(&step.shown),
            "{}\nprinted:\n{printed}",
            step.command
        );
    }
}

/// Runs a session that starts its own `dev`.
async fn check_with_dev(page: &str) {
    let _machine = Machine::shared().await;
    let directory = Directory::of_this_test();
    // Unchanged except for the ports, because another cluster may run on this machine.
    let [router, address] = [(); 2].map(|()| format!("127.0.0.1:{}", free_port()));
    let variables = [
        ("MINIDYNAMO_LISTEN", &*router),
        ("MINIDYNAMO_ADMIN_LISTEN", "127.0.0.1:0"),
        ("MINIDYNAMO_DYNAMODB_LISTEN", &*address),
        ("MINIDYNAMO_ROUTER", &*router),
    ];
    let session = steps(&page.replace("127.0.0.1:8000", &address));
    check(&directory, &session, &variables).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_readme_shows_what_happens_and_a_killed_cluster_has_lost_nothing() {
    // The page about DynamoDB's protocol continues the README's session.
    check_with_dev(&[README, DYNAMODB].concat()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_drill_brings_back_a_deleted_table_and_a_lost_cluster() {
    check_with_dev(BACKUPS).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_example_of_vector_search_finds_the_films_that_it_shows() {
    let examples = concat!(" '", env!("CARGO_MANIFEST_DIR"), "'/../../examples/");
    check_with_dev(&VECTORS.replace(" examples/", examples)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_commands_do_what_their_documentation_shows() {
    let cluster = ClusterOptions::new(3, 2).start().await;
    let routers = cluster.router_addresses().join(",");
    let variables = [("MINIDYNAMO_ROUTER", &*routers)];
    check(&cluster.directory, &steps(COMMAND_LINE), &variables).await;
}

#[test]
fn blocks_are_read_as_commands_with_their_output() {
    let page =
        "# T\n\n```console\n$ a b\nx\n\ny\n$ c\n```\n\n```sh\n$ no\n```\n```console\n$ d\n```\n";
    let step = |command: &str, shown: &str| Step {
        command: command.to_owned(),
        shown: shown.to_owned(),
    };
    let expected = vec![step("a b", "x\n\ny\n"), step("c", ""), step("d", "")];
    assert_eq!(steps(page), expected);
    assert_eq!(
        masked("node  00000000000000ab at http://127.0.0.1:7400"),
        "node ID at http://ADDRESS"
    );
}
