//! `erase-deleted`

mod copies;
mod standing;

use std::collections::BTreeMap;
use std::time::Duration;

use api::v1::{EraseDeletedRequest, NodeStatus};
use serde_json::json;
use tokio::time::{Instant, sleep};

use self::standing::Standing;
use super::Context;
use crate::failure::Failure;
use crate::moment;
use crate::output::{self, erasure};

const POLL: Duration = Duration::from_millis(250);
/// A node that restarts is back by then.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(15);

const EXAMPLES: &str = "\
It deletes no item. The data nodes go on if you end the command.
Exit codes: 0 if all data nodes have erased all up to the time, 1 if that is not certain.
Backups and histories are listed, but don't change the exit code.

Examples:
  minidynamo erase-deleted
  minidynamo erase-deleted --before '25h ago'";

#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Erase what was deleted or overwritten before this time, such as '2027-03-01 14:30 UTC'
    #[arg(long, value_name = "TIME", default_value = "now", value_parser = Before::parse)]
    before: Before,
}

#[derive(Debug, Clone, Copy)]
enum Before {
    Now,
    Millis(u64),
}

impl Before {
    fn parse(text: &str) -> Result<Self, String> {
        if moment::is_now(text) {
            return Ok(Self::Now);
        }
        moment::parse(text, moment::now()).map(Self::Millis)
    }
}

/// A request to all data nodes.
struct Erasing<'a> {
    context: &'a Context,
    before_millis: u64,
    is_present: bool,
    /// The time that each asked node must reach, by its id.
    wanted: BTreeMap<String, u64>,
    /// Since when nodes have not answered, by their ids.
    silent: BTreeMap<String, Instant>,
}

pub async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    let mut erasing = Erasing::begin(args.before, context).await?;
    let before = moment::format(erasing.before_millis);
    let again = format!("`minidynamo erase-deleted --before '{before}'`");
    output::remark(&format!("erasing all that was deleted before {before}"));
    let nodes = erasing.wait().await.map_err(|mut failure| {
        failure.message = format!("{}. Repeat with {again}", failure.message);
        failure
    })?;
    let copies = copies::find(&context.client, erasing.before_millis).await;
    let obstacles = standing::obstacles(&nodes);
    let statuses = nodes.iter().map(|(node, _)| node);
    let is_erased = nodes.iter().all(|(_, it)| *it == Standing::Done);
    output::print(&if context.json() {
        output::json::render(&json!({
            "before_millis": erasing.before_millis,
            "erased": is_erased,
            "erased_before_millis": erasure::erased_before(statuses.clone()),
            "obstacles": obstacles,
            "nodes": statuses.map(describe).collect::<Vec<_>>(),
            "copies": copies,
        }))
    } else {
        let lead = if is_erased { "" } else { "so far, " };
        let mut text = format!("{lead}{}", erasure::headline(statuses));
        text.extend(obstacles.iter().map(|line| format!("{line}\n")));
        text + &copies.text()
    })?;
    if is_erased {
        return Ok(());
    }
    Err(Failure::new(format!(
        "data nodes still have data that was deleted before {before}. Those that have answered go \
         on by themselves. Check later with {again}"
    )))
}

fn describe(node: &NodeStatus) -> serde_json::Value {
    json!({
        "id": node.id,
        "address": node.address,
        "erasure": node.erasure.as_ref().map(output::json::Erasure::from),
    })
}

impl<'a> Erasing<'a> {
    /// Fixes the time by the router's clock.
    async fn begin(before: Before, context: &'a Context) -> Result<Self, Failure> {
        let before_millis = match before {
            Before::Now => None,
            Before::Millis(millis) => Some(millis),
        };
        let request = EraseDeletedRequest {
            nodes: Vec::new(),
            before_millis,
            is_present: before_millis.is_none(),
        };
        Ok(Self {
            context,
            before_millis: context.client.erase_deleted(&request).await?.before_millis,
            is_present: request.is_present,
            wanted: BTreeMap::new(),
            silent: BTreeMap::new(),
        })
    }

    /// Shows the progress until no node is at work. Returns all nodes.
    async fn wait(&mut self) -> Result<Vec<(NodeStatus, Standing)>, Failure> {
        let mut shown = String::new();
        loop {
            let nodes = self.look().await?;
            if nodes.is_empty() {
                return Err(Failure::new("the cluster has no data node"));
            }
            if !nodes.iter().any(|(_, it)| it.may_change()) {
                return Ok(nodes);
            }
            let progress = standing::progress(&nodes);
            if progress != shown {
                output::remark(&progress);
                shown = progress;
            }
            sleep(POLL).await;
        }
    }

    /// Finds out how far each node is, and asks those that don't know the request.
    async fn look(&mut self) -> Result<Vec<(NodeStatus, Standing)>, Failure> {
        let listed = self.context.client.list_nodes().await?.into_iter();
        let members = listed.filter(|it| it.member).filter_map(|it| it.status);
        let mut nodes: Vec<_> = members
            .map(|node| {
                let wanted = self.wanted.get(&node.id).copied();
                let standing = Standing::of(&node, wanted, self.before_millis);
                (node, standing)
            })
            .collect();
        let unasked = nodes.iter().filter(|(_, it)| *it == Standing::Unasked);
        let answers = self
            .ask(unasked.map(|(it, _)| it.id.clone()).collect())
            .await?;
        for (node, standing) in &mut nodes {
            let is_silent = matches!(standing, Standing::Unasked | Standing::Silent)
                && !answers.contains_key(&node.id);
            if !is_silent {
                self.silent.remove(&node.id);
                continue;
            }
            let since = self.silent.entry(node.id.clone());
            if since.or_insert_with(Instant::now).elapsed() >= SILENCE_TIMEOUT {
                *standing = Standing::Down;
            }
        }
        self.wanted.extend(answers);
        Ok(nodes)
    }

    async fn ask(&self, nodes: Vec<String>) -> Result<BTreeMap<String, u64>, Failure> {
        if nodes.is_empty() {
            return Ok(BTreeMap::new());
        }
        let request = EraseDeletedRequest {
            nodes,
            before_millis: Some(self.before_millis),
            is_present: self.is_present,
        };
        let response = self.context.client.erase_deleted(&request).await?;
        Ok(response.wanted_millis.into_iter().collect())
    }
}
