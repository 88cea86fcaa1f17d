//! A process of the real binary.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tokio::sync::mpsc;

use super::{Directory, binary, eventually};

/// How long a process may take to become ready, if ZooKeeper and its peers are running.
const READY: Duration = Duration::from_secs(30);
/// How many lines of stderr are printed when a test fails.
const TAIL: usize = 40;

/// A process that can be killed and restarted with the same arguments.
///
/// Dropping it kills the process and searches its stderr for panics.
pub(crate) struct Process {
    may_panic: bool,
    name: String,
    command: Vec<String>,
    environment: Vec<(String, String)>,
    stderr: PathBuf,
    running: Option<Running>,
}

struct Running {
    child: Child,
    stdout: mpsc::UnboundedReceiver<String>,
    addresses: Vec<String>,
    dynamodb_addresses: Vec<String>,
}

impl Process {
    /// Describes `minidynamo ARGUMENTS…` without starting it.
    pub(crate) fn new<S: Into<String>>(
        directory: &Directory,
        name: &str,
        arguments: impl IntoIterator<Item = S>,
    ) -> Self {
        let mut command = vec![binary().to_owned()];
        command.extend(arguments.into_iter().map(Into::into));
        Self {
            may_panic: false,
            name: name.to_owned(),
            command,
            environment: Vec::new(),
            stderr: directory.log(name),
            running: None,
        }
    }

    #[must_use]
    pub(crate) fn with_flag(mut self, flag: &str) -> Self {
        self.command.push(flag.to_owned());
        self
    }

    /// Runs it through a wrapper program, which must replace itself with it (`exec`).
    #[must_use]
    pub(crate) fn under(mut self, wrapper: &[&str]) -> Self {
        let wrapper = wrapper.iter().map(|&word| word.to_owned());
        self.command.splice(0..0, wrapper);
        self
    }

    /// Adds an environment variable. The process inherits none of our variables.
    #[must_use]
    pub(crate) fn with_variable(mut self, name: &str, value: &str) -> Self {
        self.set_variable(name, value);
        self
    }

    /// Sets an environment variable from the next start on.
    pub(crate) fn set_variable(&mut self, name: &str, value: &str) {
        self.environment.push((name.to_owned(), value.to_owned()));
    }

    /// Removes an environment variable from the next start on.
    pub(crate) fn remove_variable(&mut self, name: &str) {
        self.environment.retain(|(set, _)| set != name);
    }

    /// Otherwise a panic in its log fails the test.
    #[cfg(target_os = "linux")]
    pub(crate) fn allow_panics(&mut self) {
        self.may_panic = true;
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Uses another version from the next start on.
    pub(crate) fn set_binary(&mut self, path: &str) {
        path.clone_into(&mut self.command[0]);
    }

    /// Starts the process without waiting for it.
    pub(crate) fn spawn(&mut self) {
        assert!(self.running.is_none(), "{} runs already", self.name);
        let stderr = File::options().create(true).append(true).open(&self.stderr);
        let mut command = Command::new(&self.command[0]);
        for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("MINIDYNAMO_")) {
            command.env_remove(name);
        }
        let mut child = command
            .args(&self.command[1..])
            .envs(self.environment.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(stderr.unwrap())
            .spawn()
            .unwrap();
        let pipe = BufReader::new(child.stdout.take().unwrap());
        let (lines, stdout) = mpsc::unbounded_channel();
        std::thread::spawn(move || {
            for line in pipe.lines().map_while(Result::ok) {
                let _ = lines.send(line);
            }
        });
        self.running = Some(Running {
            child,
            stdout,
            addresses: Vec::new(),
            dynamodb_addresses: Vec::new(),
        });
    }

    /// Waits for the `ready:` line.
    pub(crate) async fn wait_ready(&mut self) {
        let running = self.running.as_mut().expect("not started");
        let line = tokio::time::timeout(READY, running.stdout.recv()).await;
        let line = line.unwrap_or_else(|_| panic!("{} was not ready within {READY:?}", self.name));
        let Some(line) = line else {
            let stderr = read(&self.stderr);
            let reason = stderr.lines().last().unwrap_or_default();
            panic!("{} ended before it was ready: {reason}", self.name);
        };
        // `ready: router http://… [http://…] [dynamodb http://… [http://…]]`
        let (line, dynamodb) = line.split_once(" dynamodb ").unwrap_or((&line, ""));
        running.dynamodb_addresses = dynamodb.split_whitespace().map(str::to_owned).collect();
        let words: Vec<_> = line.split_whitespace().collect();
        let known = matches!(words[..], ["ready:", "router" | "datanode", _, ..]);
        assert!(known, "{} said {line:?}", self.name);
        running.addresses = words[2..].iter().map(|&word| word.to_owned()).collect();
    }

    /// Starts the process and waits until it is ready.
    pub(crate) async fn start(&mut self) {
        self.spawn();
        self.wait_ready().await;
    }

    /// The address in its `ready:` line: `http://127.0.0.1:PORT`.
    pub(crate) fn address(&self) -> &str {
        &self.addresses()[0]
    }

    /// Where it speaks DynamoDB's protocol.
    pub(crate) fn dynamodb_address(&self) -> &str {
        &self.dynamodb_addresses()[0]
    }

    /// One for each of its routers.
    pub(crate) fn dynamodb_addresses(&self) -> &[String] {
        let running = self.running.as_ref();
        &running.expect("does not run").dynamodb_addresses
    }

    /// The addresses for gRPC in its `ready:` line.
    pub(crate) fn addresses(&self) -> &[String] {
        let running = self.running.as_ref();
        let running = running.unwrap_or_else(|| panic!("{} does not run", self.name));
        &running.addresses
    }

    pub(crate) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    pub(crate) fn id(&self) -> u32 {
        let running = self.running.as_ref();
        running.expect("does not run").child.id()
    }

    pub(crate) fn signal(&self, signal: Signal) {
        let pid = Pid::from_raw(self.id().try_into().unwrap()).unwrap();
        kill_process(pid, signal).unwrap();
    }

    /// `SIGKILL`: the process can't clean up or flush.
    pub(crate) fn kill(&mut self) {
        if let Some(mut running) = self.running.take() {
            running.child.kill().unwrap();
            running.child.wait().unwrap();
        }
    }

    /// `SIGSTOP`.
    ///
    /// Returns once all threads are stopped. On a busy machine the other threads continue, and
    /// answer requests, until the thread that receives the signal gets a core.
    pub(crate) fn pause(&self) {
        self.signal(Signal::STOP);
        let tasks = format!("/proc/{}/task", self.id());
        let deadline = Instant::now() + Duration::from_secs(10);
        while !all_stopped(&tasks) {
            assert!(Instant::now() < deadline, "{} does not stop", self.name);
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// `SIGCONT`.
    pub(crate) fn resume(&self) {
        self.signal(Signal::CONT);
    }

    /// Waits until the process ends by itself.
    pub(crate) async fn wait_end(&mut self, within: Duration) -> ExitStatus {
        let name = self.name.clone();
        let child = &mut self.running.as_mut().expect("does not run").child;
        let child = std::sync::Mutex::new(child);
        let status = eventually(&format!("{name} ends"), within, || async {
            let status = child.lock().unwrap().try_wait().unwrap();
            status.ok_or("it still runs")
        })
        .await;
        self.running = None;
        status
    }

    /// `SIGTERM`. The process must end cleanly.
    pub(crate) async fn terminate(&mut self) {
        self.signal(Signal::TERM);
        let status = self.wait_end(Duration::from_secs(20)).await;
        assert!(status.success(), "{} ended with {status}", self.name);
    }

    /// The stderr of all its runs.
    pub(crate) fn stderr(&self) -> String {
        read(&self.stderr)
    }
}

/// Describes `minidynamo dev` on free ports.
pub(crate) fn dev(directory: &Directory) -> Process {
    Process::new(directory, "dev", ["dev"])
        .with_variable("MINIDYNAMO_LISTEN", "127.0.0.1:0")
        .with_variable("MINIDYNAMO_ADMIN_LISTEN", "127.0.0.1:0")
        .with_variable("MINIDYNAMO_DYNAMODB_LISTEN", "127.0.0.1:0")
}

fn read(path: &Path) -> String {
    let bytes = fs::read(path).unwrap_or_default();
    String::from_utf8_lossy(&bytes).into_owned()
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Some(mut running) = self.running.take() {
            // Fails if the process has already ended, which is fine here.
            let _ = running.child.kill();
            let _ = running.child.wait();
        }
        let stderr = self.stderr();
        if std::thread::panicking() {
            let lines: Vec<_> = stderr.lines().collect();
            eprintln!("--- stderr of {}, {} lines", self.name, lines.len());
            for line in &lines[lines.len().saturating_sub(TAIL)..] {
                eprintln!("{line}");
            }
        } else if !self.may_panic {
            let line = stderr.lines().find(|line| line.contains("panicked"));
            assert!(
                line.is_none(),
                "{}: {}",
                self.name,
                line.unwrap_or_default()
            );
        }
    }
}

fn all_stopped(tasks: &str) -> bool {
    let mut tasks = fs::read_dir(tasks).unwrap();
    tasks.all(|task| {
        let stat = fs::read_to_string(task.unwrap().path().join("stat"));
        // A thread that has ended counts as stopped.
        stat.map_or(true, |stat| {
            stat.rsplit(')').next().unwrap().starts_with(" T")
        })
    })
}
