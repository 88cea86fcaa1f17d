//! Runs a program that prints keys. Errors quote none of its output, which may hold secrets.

use std::process::Stdio;
use std::time::Duration;

use chrono::{DateTime, FixedOffset};
use serde_json::Value;
use tokio::io::AsyncReadExt as _;
use tokio::process::Command;

use super::Keys;
use crate::commands::sync::side::Variables;

const TIMEOUT: Duration = Duration::from_secs(60);
const MAX_OUTPUT_BYTES: u64 = 64 << 10;

/// An error is the rest of a sentence that begins with the program.
pub(super) async fn keys(
    program: &str,
    arguments: &[&str],
    variables: &Variables,
) -> Result<Keys, String> {
    let mut output = Vec::new();
    let run = async {
        let mut child = Command::new(program)
            .args(arguments)
            .env_clear()
            .envs(&variables.0)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()?;
        if let Some(stdout) = child.stdout.take() {
            stdout
                .take(MAX_OUTPUT_BYTES)
                .read_to_end(&mut output)
                .await?;
        }
        child.wait().await
    };
    match tokio::time::timeout(TIMEOUT, run).await {
        Ok(Ok(status)) if status.success() => {}
        Ok(Ok(status)) => return Err(format!("has failed ({status})")),
        Ok(Err(error)) => return Err(format!("can't be run ({error})")),
        Err(_) => return Err(format!("did not end within {TIMEOUT:?}")),
    }
    let keys = parse(&output).ok_or("printed no valid JSON with keys")?;
    if keys.has_expired() {
        return Err("printed keys that have expired".to_owned());
    }
    Ok(keys)
}

fn parse(output: &[u8]) -> Option<Keys> {
    let printed: Value = serde_json::from_slice(output).ok()?;
    let text = |name: &str| printed[name].as_str().filter(|it| !it.is_empty());
    let mut keys = Keys::new(
        text("AccessKeyId")?,
        text("SecretAccessKey")?,
        text("SessionToken"),
    );
    if let Some(time) = text("Expiration") {
        let parse = str::parse::<DateTime<FixedOffset>>;
        keys.expiry = Some(
            parse(time)
                .or_else(|_| parse(&format!("{time}Z")))
                .ok()?
                .into(),
        );
    }
    Some(keys)
}
