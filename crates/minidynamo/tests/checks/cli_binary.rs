//! Tests the binary as scripts use it, without a cluster: exit codes, streams, configuration.
#![allow(clippy::unwrap_used, clippy::expect_used)]

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use crate::checkout::binary;

fn command(arguments: &[&str]) -> Command {
    let mut command = Command::new(binary());
    // The tests' own environment must not change the results.
    for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("MINIDYNAMO_")) {
        command.env_remove(name);
    }
    command.args(arguments);
    command
}

fn run(arguments: &[&str]) -> Output {
    command(arguments).output().unwrap()
}

fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap()
}

/// Checks that there is one line on standard error and nothing on standard output.
fn failure(output: &Output, exit: i32) -> &str {
    let stderr = text(&output.stderr);
    assert_eq!(output.status.code(), Some(exit), "{stderr}");
    assert!(output.stdout.is_empty());
    assert!(stderr.starts_with("error: "), "{stderr}");
    assert_eq!(stderr.lines().count(), 1, "{stderr}");
    stderr
}

/// An address without a listener: its port was free a moment ago.
fn nobody() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    format!("http://{}", listener.local_addr().unwrap())
}

/// A process that is killed when the test ends.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Process {
    fn wait(&mut self) -> Option<i32> {
        let deadline = Instant::now() + Duration::from_secs(30);
        loop {
            if let Some(status) = self.0.try_wait().unwrap() {
                return status.code();
            }
            assert!(Instant::now() < deadline, "the process does not end");
            std::thread::yield_now();
        }
    }

    fn signal(&self, signal: rustix::process::Signal) {
        let id = rustix::process::Pid::from_child(&self.0);
        rustix::process::kill_process(id, signal).unwrap();
    }
}

#[test]
fn a_server_stops_cleanly_when_its_parent_is_killed() {
    // `dev` removes its temporary directory only at the end of a clean stop.
    let temporary = tempfile::tempdir().unwrap();
    let has_data = || temporary.path().read_dir().unwrap().next().is_some();
    let script = "MINIDYNAMO_PARENT_PID=$$ \"$0\" dev --nodes 1 --port 0 --listen 127.0.0.1:0 \
                  --admin-listen 127.0.0.1:0 & echo $!; wait";
    let shell = Command::new("/bin/sh")
        .args(["-c", script, binary()])
        .env_clear()
        .env("TMPDIR", temporary.path())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn();
    let mut parent = Process(shell.unwrap());
    drop(parent.0.stderr.take());
    let lines = BufReader::new(parent.0.stdout.take().unwrap()).lines();
    let mut lines: Vec<_> = lines.take(2).map(Result::unwrap).collect();
    lines.sort();
    assert!(lines[1].starts_with("ready") && has_data(), "{lines:?}");
    drop(parent);
    let deadline = Instant::now() + Duration::from_secs(30);
    while has_data() && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(10));
    }
    if has_data() {
        let server = rustix::process::Pid::from_raw(lines[0].parse().unwrap()).unwrap();
        rustix::process::kill_process(server, rustix::process::Signal::KILL).unwrap();
    }
    assert!(!has_data());
}

#[test]
fn a_parent_that_is_no_process_id_is_refused() {
    for value in ["0", "-1", "a\nb", "99999999999"] {
        let mut command = command(&["dev", "--print-config"]);
        let output = command.env("MINIDYNAMO_PARENT_PID", value).output();
        assert!(failure(&output.unwrap(), 2).contains("MINIDYNAMO_PARENT_PID"));
    }
}

#[test]
fn an_empty_variable_counts_as_not_set() {
    let arguments = ["dev", "--print-config"];
    let names = ["PORT", "CONFIG", "DATA_DIR", "ZOOKEEPER", "INSECURE_LISTEN"];
    let empty = names.map(|name| (format!("MINIDYNAMO_{name}"), ""));
    let output = command(&arguments).envs(empty).output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    assert_eq!(text(&output.stdout), text(&run(&arguments).stdout));
}

#[test]
fn help_and_version_go_to_standard_output() {
    for arguments in [&["--help"][..], &["get", "--help"], &["--version"]] {
        let output = run(arguments);
        assert_eq!(output.status.code(), Some(0));
        assert!(text(&output.stdout).contains("minidynamo"));
        assert!(output.stderr.is_empty());
    }
    let output = run(&[]);
    assert_eq!(output.status.code(), Some(2));
    assert!(text(&output.stderr).contains("Usage: minidynamo"));
}

#[test]
fn the_help_groups_the_commands_and_the_completions_have_them() {
    let help = run(&["--help"]).stdout;
    assert!(text(&help).contains("\n\nManage tables:\n  create-table  "));
    for shell in ["bash", "zsh", "fish"] {
        let script = run(&["completions", shell]).stdout;
        assert!(text(&script).contains("create-table"), "{shell}");
    }
}

#[test]
fn the_version_names_the_commit_where_git_knows_it() {
    let mut git = std::process::Command::new("git");
    git.args(["--git-dir=../../.git", "rev-parse", "--short=8", "HEAD"]);
    let known = git.output().ok().filter(|it| it.status.success());
    let commit = known.map(|it| format!(" ({})", text(&it.stdout).trim()));
    let (number, commit) = (env!("CARGO_PKG_VERSION"), commit.unwrap_or_default());
    assert_eq!(
        text(&run(&["--version"]).stdout),
        format!("minidynamo {number}{commit}\n")
    );
}

#[test]
fn mistakes_in_the_command_line_have_exit_code_2() {
    for arguments in [
        &["frobnicate"][..],
        &["get", "people"],
        &["get", "people", "ada", "--output", "xml"],
        &["get", "people", "ada", "--router", "ftp://x:1"],
        &["create-table", "people", "many", "3"],
        &["put", "people", "", "v"],
        &["put", "people", "ada", "v", "--if-absent", "--if-present"],
        &["delete", "people", "ada", "--if-version", "new"],
        &["transact-put"],
        &["transact-put", "people", "ada"],
        &["transact-put", "people", "ada", "v", "people"],
        &["transact-put", "people", "ada", "v", "people", "ada", "w"],
        &["transact-put", "people", "ada", "v", "--token", ""],
        &["transact-put", "people", "ada", "v", "--if-absent", "2"],
        &["transact-put", "people", "a", "-", "people", "b", "-"],
        &["transact-get", "people"],
        &["transact-get", "people", "ada", "people"],
        &["transact-get", "people", "ada", "people", "ada"],
        &["router"],
        &["datanode", "--zookeeper", "127.0.0.1:1"],
        &[
            "router",
            "--zookeeper",
            "127.0.0.1:1",
            "--listen",
            "0.0.0.0:0",
        ],
        &["dev", "--nodes", "0"],
        &["dev", "--log-level", "a=b=c"],
        &["dev", "--config", "/nonexistent.toml"],
        &["bench"],
    ] {
        failure(&run(arguments), 2);
    }
    let as_json = run(&["get", "people", "ada", "--raw", "--output", "json"]);
    assert_eq!(as_json.status.code(), Some(2));
    assert!(text(&as_json.stderr).starts_with("{\"error\":"));
}

#[test]
fn scripts_get_errors_as_json_on_standard_error() {
    let nobody = nobody();
    for (arguments, exit, reason) in [
        (
            &["--output", "json", "status", "--router", &nobody][..],
            5,
            "ROUTER_UNAVAILABLE",
        ),
        (&["get", "people", "--output=json"], 2, "INVALID_REQUEST"),
        (&["--output", "json", "frobnicate"], 2, "INVALID_REQUEST"),
    ] {
        let output = run(arguments);
        assert_eq!(output.status.code(), Some(exit), "{arguments:?}");
        assert!(output.stdout.is_empty());
        let error: serde_json::Value = serde_json::from_slice(&output.stderr).unwrap();
        assert_eq!(error["error"]["reason"], reason);
        assert!(!error["error"]["message"].as_str().unwrap().is_empty());
    }
}

#[test]
fn a_router_that_is_not_there_has_exit_code_5() {
    let router = nobody();
    for arguments in [
        &["get", "people", "ada"][..],
        &["put", "people", "ada", "v"],
        &["delete", "people", "ada"],
        &["transact-put", "people", "ada", "v"],
        &["transact-get", "people", "ada"],
        &["create-table", "people", "1", "3"],
        &["delete-table", "people"],
        &["list-tables"],
        &["describe-table", "people"],
        &["status"],
    ] {
        let output = command(arguments).args(["--router", &router]).output();
        let stderr = failure(&output.unwrap(), 5).to_owned();
        assert!(stderr.contains(&router), "{stderr}");
    }
    let output = command(&["status"])
        .env("MINIDYNAMO_ROUTER", &router)
        .output();
    failure(&output.unwrap(), 5);
}

#[test]
fn a_write_that_was_sent_and_not_answered_has_exit_code_6_and_a_read_5() {
    // This listener accepts connections and starts like a router, but never answers.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let router = format!("http://{}", silent.local_addr().unwrap());
    std::thread::spawn(move || {
        let mut connections = Vec::new();
        for connection in silent.incoming() {
            let mut connection = connection.unwrap();
            let empty_settings = b"\0\0\0\x04\0\0\0\0\0";
            connection.write_all(empty_settings).unwrap();
            connections.push(connection);
        }
    });
    for (arguments, exit) in [
        (&["put", "people", "ada", "v"][..], 6),
        (&["delete", "people", "ada"], 6),
        (&["transact-put", "people", "ada", "v"], 6),
        (&["transact-put", "people", "ada", "v", "--token", "t"], 6),
        (&["transact-get", "people", "ada"], 5),
        (&["create-table", "people", "1", "3"], 6),
        (&["get", "people", "ada"], 5),
    ] {
        let output = command(arguments)
            .args(["--router", &router, "--timeout", "300ms"])
            .output();
        failure(&output.unwrap(), exit);
    }
}

#[test]
fn a_port_on_which_something_else_listens_gets_no_request_and_is_told() {
    let other = TcpListener::bind("127.0.0.1:0").unwrap();
    let router = format!("http://{}", other.local_addr().unwrap());
    // Answers like an HTTP/1.1 server: after the first bytes of a request. Closing a connection
    // with unread bytes could destroy the answer, so each one is read to its end.
    std::thread::spawn(move || {
        for connection in other.incoming() {
            let mut connection = connection.unwrap();
            std::thread::spawn(move || {
                connection.read_exact(&mut [0; 16]).unwrap();
                let answer = b"HTTP/1.1 400 Bad Request\r\n\r\n";
                connection.write_all(answer).unwrap();
                let _ = std::io::copy(&mut connection, &mut std::io::sink());
            });
        }
    });
    for arguments in [
        &["put", "people", "ada", "v"][..],
        &["get", "people", "ada"],
    ] {
        let output = command(arguments).args(["--router", &router]).output();
        let stderr = failure(&output.unwrap(), 5).to_owned();
        assert!(stderr.contains("does not speak gRPC"), "{stderr}");
        assert!(stderr.contains("nothing was sent"), "{stderr}");
    }
}

#[test]
fn a_closed_pipe_is_no_error() {
    let mut child = command(&["dev", "--print-config"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    drop(child.stdout.take());
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(0));
    assert!(output.stderr.is_empty(), "{}", text(&output.stderr));
}

#[test]
fn too_much_on_standard_input_is_refused_before_it_is_sent() {
    let mut child = command(&["put", "people", "ada", "-", "--router", &nobody()])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdin = child.stdin.take().unwrap();
    // The command may stop reading once the value is too large.
    let _ = stdin.write_all(&vec![b'x'; 1 << 20]);
    drop(stdin);
    failure(&child.wait_with_output().unwrap(), 2);
}

#[test]
fn flag_over_environment_over_file_over_default() {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    let content = "[router]\nzookeeper = \"file:1\"\nadvertise = \"file:2\"\nlisten = \"127.0.0.1:3\"\n\
                   [zookeeper]\nauth_file = \"file:4\"\ntls_ca = \"file:5\"\n[log]\nlevel = \"warn\"\n";
    file.write_all(content.as_bytes()).unwrap();
    let output = command(&["router", "--print-config", "--zookeeper", "flag:1"])
        .args(["--zookeeper-tls-ca", "flag:5"])
        .arg("--config")
        .arg(file.path())
        .env("MINIDYNAMO_ZOOKEEPER", "environment:1")
        .env("MINIDYNAMO_ADVERTISE", "environment:2")
        .env("MINIDYNAMO_ZOOKEEPER_AUTH_FILE", "environment:4")
        .output()
        .unwrap();
    assert_eq!(
        text(&output.stdout),
        "\
[router]
zookeeper = \"flag:1\"
listen = \"127.0.0.1:3\"
advertise = \"environment:2\"
admin_listen = \"127.0.0.1:7480\"
session_timeout = \"6s\"
exit_when_stuck = \"30s\"
request_memory = \"256MiB\"
replace_after = \"10m\"
split_size = \"2GiB\"
split_load_after = \"5m\"

[security]

[dynamodb]

[backup]

[triggers]

[zookeeper]
auth_file = \"environment:4\"
tls_ca = \"flag:5\"

[log]
format = \"text\"
level = \"warn\"
"
    );
    assert_eq!(output.status.code(), Some(0));
}

#[test]
fn an_unknown_key_in_the_file_is_named() {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(b"[datanode]\ndata_directory = \"x\"\n")
        .unwrap();
    let output = command(&["datanode", "--print-config", "--config"])
        .arg(file.path())
        .output()
        .unwrap();
    let stderr = failure(&output, 2);
    assert!(
        stderr.contains("line 2") && stderr.contains("`data_directory`"),
        "{stderr}"
    );
}

#[test]
fn a_port_in_use_ends_a_role_with_exit_code_1() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = listener.local_addr().unwrap().to_string();
    let free = "127.0.0.1:0";
    for (listen, admin, flag) in [
        (&*taken, free, "--listen"),
        (free, &taken, "--admin-listen"),
    ] {
        let output = command(&["router", "--zookeeper", "127.0.0.1:1", "--log-level", "off"])
            .args(["--listen", listen, "--admin-listen", admin])
            .output()
            .unwrap();
        let stderr = failure(&output, 1);
        assert!(stderr.contains(&taken) && stderr.contains(flag), "{stderr}");
    }
}

#[test]
fn a_router_without_zookeeper_lives_is_not_ready_and_ends_on_sigterm() {
    let zookeeper = nobody();
    let zookeeper = zookeeper.strip_prefix("http://").unwrap();
    let child = command(&["router", "--zookeeper", zookeeper, "--log-format", "json"])
        .args(["--listen", "127.0.0.1:0", "--admin-listen", "127.0.0.1:0"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut process = Process(child);
    let mut log = BufReader::new(process.0.stderr.take().unwrap()).lines();
    let admin = log
        .find_map(|line| {
            let line: serde_json::Value = serde_json::from_str(&line.unwrap()).unwrap();
            let message = line["message"].as_str()?.to_owned();
            Some(
                message
                    .strip_prefix("admin HTTP listens on http://")?
                    .to_owned(),
            )
        })
        .unwrap();
    let ask = |path: &str| {
        let mut stream = std::net::TcpStream::connect(&admin).unwrap();
        write!(
            stream,
            "GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"
        )
        .unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        answer
    };
    process.signal(rustix::process::Signal::HUP);
    assert!(log.any(|line| line.unwrap().contains("ignoring SIGHUP")));
    assert!(ask("/health/live").starts_with("HTTP/1.1 200 "));
    let ready = ask("/health/ready");
    assert!(ready.starts_with("HTTP/1.1 503 "), "{ready}");
    assert!(ready.contains("\"ready\":false"), "{ready}");
    // Read the pipe, so that it can't fill up while the process ends.
    let drain = std::thread::spawn(move || log.count());
    process.signal(rustix::process::Signal::TERM);
    assert_eq!(process.wait(), Some(0));
    drain.join().unwrap();
    let mut stdout = String::new();
    process
        .0
        .stdout
        .take()
        .unwrap()
        .read_to_string(&mut stdout)
        .unwrap();
    assert_eq!(stdout, "", "it never was ready");
}

#[test]
fn one_check_names_every_refused_setting_and_changes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &[u8]| std::fs::write(folder.path().join(name), text).unwrap();
    write(
        "old.toml",
        b"router.replace_after = '600'\ndynamodb.access_keys = 'keys.toml'",
    );
    write(
        "keys.toml",
        b"[[key]]\nid = 'a'\npolicies = ['a.json', 'b.json']\nsecret = 'a long enough secret'\n",
    );
    write(
        "a.json",
        br#"{"Statement": [{"Effect": "Deny", "Action": "dynamodb:Scna", "Resource": "*"},
            {"Effect": "Deny", "Action": "dynamodb:Qeury", "Resource": "*"}]}"#,
    );
    write("b.json", b"{\xe4}");
    write("auth", b"a:\xe4");
    let expected: [&[&str]; 10] = [
        &["COMPATIBLE_WITH is \"0.6.0\"", "finish that upgrade"],
        &["--split-load-after 60 has no unit: add one"],
        &["MINIDYNAMO_SLOW_REQUESTS=2 has no unit: add one"],
        &["name it MINIDYNAMO_SPLIT_SIZE"],
        &["name it MINIDYNAMO_BACKUP_KEYS"],
        &["router.replace_after = \"600\" has no unit: add one"],
        &["a.json, statement 1", "a.json, statement 2"],
        &["b.json", "save the file as UTF-8"],
        &["--zookeeper-auth-file", "save the file as UTF-8"],
        &["192.0.2.1:7", "--insecure-listen"],
    ];
    for role in ["server --data-dir data", "router", "dev --data-dir data"] {
        let run = |ending: &str| {
            let line = format!(
                "{role} --config old.toml --zookeeper 127.0.0.1:1 --zookeeper-auth-file auth \
                 --audit-log audit --dynamodb-listen 192.0.2.1:7 --split-load-after 60 {ending}"
            );
            let mut command = command(&line.split(' ').collect::<Vec<_>>());
            command.current_dir(folder.path()).envs([
                ("MINIDYNAMO_COMPATIBLE_WITH", "0.6.0"),
                ("MINIDYNAMO_SLOW_REQUESTS", "2"),
                ("MINIDYNAMO_SPLITSIZE", "1GiB"),
                ("MINIDYNAMO_BACKUP_KEY", "keys"),
            ]);
            command.output().unwrap()
        };
        let checked = run("--check-config");
        let listed = text(&checked.stderr);
        assert_eq!(checked.status.code(), Some(2), "{listed}");
        assert_eq!(listed.lines().count(), expected.len(), "{listed}");
        let started = run("--admin-listen 127.0.0.1:0");
        for parts in expected {
            let has_parts = |line: &str| parts.iter().all(|it| line.contains(it));
            assert!(listed.lines().any(has_parts), "{parts:?}: {listed}");
            assert!(has_parts(failure(&started, 2)), "{parts:?}");
        }
    }
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 5);
}

#[test]
fn no_role_opens_a_port_to_other_machines_without_a_flag() {
    let folder = tempfile::tempdir().unwrap();
    let keys = "[[key]]\nid = 'a'\nrights = 'read'\nsecret = 'a long enough secret'\n";
    std::fs::write(folder.path().join("keys.toml"), keys).unwrap();
    std::fs::write(
        folder.path().join("open.toml"),
        "datanode.listen = '192.0.2.1:7'",
    )
    .unwrap();
    let zookeeper = nobody().replace("http://", "");
    let run = |line: &str| {
        let line = line.replace("ZOOKEEPER", &format!("--zookeeper {zookeeper}"));
        let mut command = command(&line.split(' ').collect::<Vec<_>>());
        command.current_dir(folder.path());
        command.env("MINIDYNAMO_DATA_DIR", "data").output().unwrap()
    };
    assert!(run("certs create certs --hosts localhost").status.success());
    // No machine has 192.0.2.1, so a start that is not refused can't listen either.
    for (line, ports) in [
        ("dev --listen 192.0.2.1:7", "192.0.2.1:7 (gRPC)"),
        (
            "dev --dynamodb-listen 192.0.2.1:7 --access-keys keys.toml",
            "192.0.2.1:7 (DynamoDB's protocol)",
        ),
        (
            "router ZOOKEEPER --listen 192.0.2.1:7",
            "192.0.2.1:7 (gRPC)",
        ),
        (
            "router ZOOKEEPER --dynamodb-listen 192.0.2.1:7",
            "192.0.2.1:7 (DynamoDB's protocol)",
        ),
        (
            "datanode ZOOKEEPER --config open.toml",
            "192.0.2.1:7 (data node)",
        ),
        (
            "server ZOOKEEPER --address 192.0.2.1 --dynamodb-listen 127.0.0.1:0",
            "192.0.2.1:7400 (gRPC), 192.0.2.1:7500 (data node)",
        ),
    ] {
        for ending in ["--check-config", "--admin-listen 127.0.0.1:0"] {
            let output = run(&format!("{line} {ending}"));
            let said = failure(&output, 2);
            for part in [
                &format!("reach {ports} without"),
                "--certs",
                "--insecure-listen",
            ] {
                assert!(said.contains(part), "{line}: {said}");
            }
        }
        for cure in ["--certs certs/cluster", "--insecure-listen"] {
            let output = run(&format!("{line} {cure} --check-config"));
            assert!(output.status.success(), "{line} {cure}: {output:?}");
        }
    }
    assert!(!folder.path().join("data").exists());
    let admin = run("dev --admin-listen 192.0.2.1:7 --check-config");
    assert!(admin.status.success(), "{admin:?}");
}

#[test]
fn a_check_of_the_configuration_warns_and_says_whether_the_way_back_stays() {
    for (variable, said) in [
        ("MINIDYNAMO_COMPATIBLE", "a start keeps no way back to "),
        (
            "MINIDYNAMO_COMPATIBLE_WITH",
            "a start keeps the way back to 0.7.0",
        ),
    ] {
        let mut check = command(&["dev", "--check-config", "--log-level", "off"]);
        let output = check.env(variable, "0.7.0").output().unwrap();
        let stderr = text(&output.stderr);
        assert!(output.status.success() && stderr.contains(said), "{stderr}");
        assert_eq!(
            stderr.contains("is unknown"),
            variable == "MINIDYNAMO_COMPATIBLE"
        );
        assert_eq!(text(&output.stdout), "the configuration is valid\n");
    }
}
