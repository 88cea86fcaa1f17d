//! `ok-to-stop NODE...`

use std::time::Duration;

use api::symptoms;
use api::v1::{NodeStatus, OkToStopRequest, OkToStopResponse, StatusResponse};
use model::NodeId;
use model::address::host_of;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::Context;
use crate::failure::Failure;
use crate::{duration, output};

const ASK_EVERY: Duration = Duration::from_secs(1);

const EXAMPLES: &str = "\
Exit codes: 0 yes, 1 no. Any other one also means no. An unknown name gets a no at once, even with --wait.

Examples:
  minidynamo ok-to-stop 10.0.0.1 --wait --hold 30m && ssh 10.0.0.1 reboot
  minidynamo ok-to-stop --release";

#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// A machine's host, or a data node's id or address, as in list-nodes
    #[arg(value_name = "NODE", required_unless_present = "release")]
    nodes: Vec<String>,
    /// Ask until the answer is yes. With --wait=10m, give up after that time
    #[arg(long, value_name = "DURATION", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "3650d", value_parser = duration::parse_positive)]
    wait: Option<Duration>,
    /// After a yes, say no to others until these nodes have restarted and caught up, but at most this
    /// long. Repeat the command to renew it
    #[arg(long, value_name = "DURATION", value_parser = duration::parse_positive)]
    hold: Option<Duration>,
    /// Who may renew and release the hold [default: USER@HOST]
    #[arg(long, value_name = "NAME")]
    owner: Option<String>,
    /// End the hold
    #[arg(long, conflicts_with_all = ["nodes", "wait", "hold"])]
    release: bool,
}

pub async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    let owner = args.owner.clone().unwrap_or_else(|| {
        let user = std::env::var("USER")
            .unwrap_or_else(|_| rustix::process::getuid().as_raw().to_string());
        format!(
            "{user}@{}",
            rustix::system::uname().nodename().to_string_lossy()
        )
    });
    if args.release {
        return release(&owner, context).await;
    }
    let millis = |it: Duration| u64::try_from(it.as_millis().max(1)).unwrap_or(u64::MAX);
    let request = OkToStopRequest {
        nodes: args.nodes.clone(),
        hold_millis: args.hold.map_or(0, millis),
        owner,
    };
    let (begun, mut told) = (Instant::now(), String::new());
    let answer = loop {
        let answer = ask(&request, context).await;
        let reason = match &answer {
            _ if args.wait.is_none_or(|it| begun.elapsed() >= it) => break answer?,
            Ok(answer) if !answer.ok && unknown_name(args, answer).is_none() => {
                answer.reasons.join("; ")
            }
            // No router can be reached.
            Err(failure) if failure.exit == 5 => failure.message.clone(),
            _ => break answer?,
        };
        if reason != told {
            output::remark(&format!("waiting: {reason}"));
            told = reason;
        }
        sleep(ASK_EVERY).await;
    };
    for warning in &answer.warnings {
        output::remark(&format!("warning: {warning}"));
    }
    if context.json() {
        output::print(&document(&answer))?;
    } else if answer.ok {
        output::print(&format!("yes: {} may stop", args.nodes.join(", ")))?;
    }
    if answer.ok {
        return Ok(());
    }
    let reasons = answer.reasons.join("; ");
    let hint = match unknown_name(args, &answer) {
        Some(name) if args.wait.is_some() && is_duration(name) => {
            format!(". To limit the wait, write --wait={name}")
        }
        _ => String::new(),
    };
    Err(Failure::new(format!("don't stop now: {reasons}{hint}")))
}

/// The argument that names no machine. Waiting would not correct it.
fn unknown_name<'a>(args: &'a Args, answer: &OkToStopResponse) -> Option<&'a str> {
    let mut names = args.nodes.iter().map(String::as_str);
    names.find(|name| answer.reasons.contains(&symptoms::unknown_machine(name)))
}

fn is_duration(name: &str) -> bool {
    duration::parse_positive(name).is_ok() && name.parse::<NodeId>().is_err()
}

pub(crate) fn document(answer: &OkToStopResponse) -> String {
    output::json::render(&json!({
        "ok": answer.ok,
        "reasons": answer.reasons,
        "warnings": answer.warnings,
    }))
}

/// Whether the router's release lacks the call.
pub(super) fn is_old_router(error: &client::Error) -> bool {
    matches!(
        error,
        client::Error::Foreign {
            code: tonic::Code::Unimplemented,
            ..
        }
    )
}

async fn release(owner: &str, context: &Context) -> Result<(), Failure> {
    let released = match context.client.release_hold(owner).await {
        Err(error) if is_old_router(&error) => {
            output::remark("warning: this router is older than 0.5.0, and knows no holds");
            false
        }
        response => response?.released,
    };
    output::print(&match released {
        _ if context.json() => output::json::render(&json!({"released": released})),
        true => "released the hold".to_owned(),
        false => "there is no hold".to_owned(),
    })
}

async fn ask(request: &OkToStopRequest, context: &Context) -> Result<OkToStopResponse, Failure> {
    match context.client.ok_to_stop(request).await {
        Err(error) if is_old_router(&error) => {}
        answer => return Ok(answer?),
    }
    let reasons = Vec::from_iter(obstacle_in(&context.client.status().await?, &request.nodes));
    if reasons.is_empty() {
        output::remark(
            "warning: this router is older than 0.5.0, so the answer comes from `status`, without any hold",
        );
    }
    Ok(OkToStopResponse {
        ok: reasons.is_empty(),
        reasons,
        warnings: Vec::new(),
    })
}

/// The answer for an old router. `status` does not say where the replicas are, so all must be sound.
fn obstacle_in(status: &StatusResponse, names: &[String]) -> Option<String> {
    let [name] = names else {
        return Some("a router before 0.5.0 can judge only one machine".to_owned());
    };
    let is_named =
        |it: &&NodeStatus| [host_of(&it.address), &it.address, &it.id].contains(&name.as_str());
    let (chosen, others): (Vec<_>, Vec<_>) = status.nodes.iter().partition(is_named);
    let host = chosen
        .first()
        .map_or(name.as_str(), |it| host_of(&it.address));
    let (own, staying): (Vec<_>, Vec<_>) = status
        .zookeeper_servers
        .iter()
        .partition(|it| host_of(&it.address) == host);
    if chosen.is_empty() && own.is_empty() {
        return Some(symptoms::unknown_machine(name));
    } else if !status.outdated.is_empty() {
        return Some(status.outdated.clone());
    } else if staying.iter().any(|it| !it.trouble.is_empty())
        || !own.is_empty() && own.len() >= staying.len()
    {
        return Some("ZooKeeper could lose its majority: see `status`".to_owned());
    }
    let mut running = chosen.iter().filter(|it| it.live || it.reachable);
    let node = running.next()?;
    let warnings = status
        .notices
        .iter()
        .filter(|it| it.contains(&node.address));
    if let Some(why) = symptoms::start_obstacle(node.file_checks.as_ref(), warnings) {
        return Some(format!("{} would not start again: {why}", node.address));
    }
    let is_sound = status.problems.is_empty()
        && status.under_replicated_shards + status.behind_replicas == 0
        && others.iter().all(|it| it.trouble.is_empty());
    (!is_sound || others.len() < 2 || running.next().is_some())
        .then(|| "a shard could lose its majority: see `status`".to_owned())
}

#[cfg(test)]
mod tests {
    use api::v1::ZookeeperServer;

    use super::*;

    #[test]
    fn the_status_of_an_old_router_gives_a_careful_answer() {
        type Change = fn(&mut StatusResponse);
        let cases: [(Change, &[&str]); 7] = [
            (|_| {}, &["a", "b"]),
            (|it| it.behind_replicas = 1, &[]),
            (|it| it.outdated = "no ZooKeeper".into(), &[]),
            (
                |it| (it.nodes[0].live, it.under_replicated_shards) = (false, 1),
                &["a"],
            ),
            (|it| it.nodes[0].trouble = "full".into(), &["a"]),
            (|it| it.zookeeper_servers[0].trouble = "down".into(), &["a"]),
            (
                |it| it.notices = vec![format!("a:1 {}", api::STALE_KEYS)],
                &["b"],
            ),
        ];
        for (change, expected) in cases {
            let mut status = StatusResponse::default();
            for address in ["a:1", "b:1", "c:1"].map(str::to_owned) {
                status.zookeeper_servers.push(ZookeeperServer {
                    address: address.clone(),
                    trouble: String::new(),
                });
                status.nodes.push(NodeStatus {
                    address,
                    live: true,
                    ..NodeStatus::default()
                });
            }
            change(&mut status);
            let mut hosts = vec!["a", "b", "unknown"];
            hosts.retain(|it| obstacle_in(&status, &[(*it).to_owned()]).is_none());
            assert_eq!(hosts, expected, "{status:?}");
        }
    }
}
