//! Runs the command-line client.

use std::process::Stdio;
use std::time::Duration;

use futures::future::try_join3;
use tokio::io::copy;
use tokio::process::Command;

use super::binary;

/// Runs commands with these routers.
#[derive(Clone)]
pub(crate) struct Cli {
    routers: String,
}

/// The result of a command.
#[derive(Debug, Clone)]
pub(crate) struct Output {
    pub(crate) code: i32,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Cli {
    /// `routers` has the format of `--router`.
    pub(crate) fn new(routers: impl Into<String>) -> Self {
        Self {
            routers: routers.into(),
        }
    }

    /// Runs `minidynamo --router … ARGUMENTS…`.
    pub(crate) async fn run(&self, arguments: &[&str]) -> Output {
        let mut all = vec!["--router", &self.routers];
        all.extend(arguments);
        Output::of(binary(), &all).await
    }

    /// Runs a command that must succeed and returns what it printed.
    pub(crate) async fn ok(&self, arguments: &[&str]) -> String {
        let output = self.run(arguments).await;
        assert_eq!(output.code, 0, "{arguments:?}: {output:?}");
        output.stdout
    }
}

impl Output {
    /// Runs a program to its end. Its environment has none of our variables.
    pub(crate) async fn of(program: &str, arguments: &[&str]) -> Self {
        let mut command = Command::new(program);
        for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("MINIDYNAMO_")) {
            command.env_remove(name);
        }
        command.args(arguments);
        Self::of_command(command).await
    }

    /// Runs a command to its end.
    pub(crate) async fn of_command(command: Command) -> Self {
        Self::within(Duration::from_secs(90), command).await
    }

    /// Runs a program of many steps, whose total time depends on the machine's speed.
    pub(crate) async fn of_scenario(command: Command) -> Self {
        Self::within(Duration::from_mins(11), command).await
    }

    /// Fails with the output so far if the command hangs.
    async fn within(limit: Duration, mut command: Command) -> Self {
        command.stdin(Stdio::null()).kill_on_drop(true);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let mut pipes = (child.stdout.take().unwrap(), child.stderr.take().unwrap());
        let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
        let ended = try_join3(
            child.wait(),
            copy(&mut pipes.0, &mut stdout),
            copy(&mut pipes.1, &mut stderr),
        );
        let Ok(ended) = tokio::time::timeout(limit, ended).await else {
            let output = [stdout, stderr].concat();
            panic!(
                "not done within {limit:?}: {command:?}\n{}",
                String::from_utf8_lossy(&output)
            );
        };
        let (status, ..) = ended.unwrap();
        Self::from(std::process::Output {
            status,
            stdout,
            stderr,
        })
    }

    /// Runs any program. The first word is its name.
    pub(crate) async fn of_words(words: &[&str]) -> Self {
        let mut command = Command::new(words[0]);
        command.args(&words[1..]);
        Self::of_command(command).await
    }

    /// Checks that a command failed as documented: this exit code, nothing on stdout, and one line
    /// on stderr that contains `words`.
    #[track_caller]
    pub(crate) fn assert_failed(&self, code: i32, words: &str) {
        assert_eq!(self.code, code, "{self:?}");
        assert_eq!(self.stdout, "", "{self:?}");
        assert_eq!(self.stderr.trim_end().lines().count(), 1, "{self:?}");
        assert!(self.stderr.contains(words), "no {words:?} in {self:?}");
    }
}

impl From<std::process::Output> for Output {
    fn from(output: std::process::Output) -> Self {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let output = Self {
            code: output.status.code().unwrap_or(-1),
            stdout: text(&output.stdout),
            stderr: text(&output.stderr),
        };
        assert!(!output.stderr.contains("panicked"), "{output:?}");
        output
    }
}
