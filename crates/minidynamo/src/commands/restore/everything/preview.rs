//! What `--everything` says before it starts.

use dynamodb::backup::survey::Standing;

use super::Missing;
use crate::commands::backup::catalog::Status;
use crate::commands::restore::choice::{LAST_HOUR_MILLIS, unusable};
use crate::commands::restore::plan::{Action, Plan, Step};
use crate::commands::restore::survey::Survey;
use crate::failure::Failure;
use crate::moment;
use crate::output::units::count;

/// If a cluster and its clone share a store, either may keep the id. An id whose backups have ended
/// long before the other's is probably not the one that the operator means.
pub(super) fn refuse_newer_copy(
    survey: &Survey,
    plan: &Plan<'_>,
    cluster: &str,
) -> Result<(), Failure> {
    let last = plan
        .last_millis
        .max(survey.cluster.catalogue_millis.unwrap_or_default());
    let newest = survey
        .cluster
        .forks
        .iter()
        .max_by_key(|it| it.catalogue_millis);
    match newest.filter(|it| it.catalogue_millis.saturating_sub(last) > LAST_HOUR_MILLIS) {
        None => Ok(()),
        Some(fork) => Err(Failure::usage(format!(
            "the backups of {cluster} end at {}, and a copy of that cluster still ran as {} at {}: \
             if that was the original, give its id, or else add --ignore-copies",
            moment::format(last),
            fork.id,
            moment::format(fork.catalogue_millis),
        ))),
    }
}

/// The plan, for the operator to confirm.
pub(super) fn lines(survey: &Survey, plan: &Plan<'_>) -> Vec<String> {
    let cluster = &survey.cluster;
    let mut lines: Vec<_> = plan.steps.iter().flat_map(of_step).collect();
    let kept = plan
        .steps
        .iter()
        .filter(|it| matches!(it.action, Action::Keep));
    for (verb, number, noun) in [
        ("keeping", kept.count(), "existing table"),
        ("leaving out", plan.deleted, "deleted table"),
        ("leaving out", plan.doubtful.len(), "doubtful table"),
    ] {
        if number > 0 {
            lines.push(format!("{verb} {}", count(number as u64, noun)));
        }
    }
    if cluster.ended_triggers > 0 {
        let triggers = count(cluster.ended_triggers as u64, "trigger");
        lines.push(format!(
            "leaving out {triggers} whose table or stream had ended"
        ));
    }
    if cluster.catalogue_millis.is_none() {
        lines.push("warning: the store has no catalogue of that cluster, so its triggers and its tables without backups are unknown, and a table that was deleted after its last scheduled backup may return".to_owned());
    }
    for fork in &cluster.forks {
        lines.push(format!("warning: a copy of that cluster went on as {}: make sure that you restore the original", fork.id));
    }
    for id in &cluster.former_ids {
        lines.push(format!(
            "note: that cluster has older backups under the id {id}"
        ));
    }
    lines
}

fn of_step(
    Step {
        name,
        table,
        action,
    }: &Step<'_>,
) -> Vec<String> {
    let (source, time) = match action {
        Action::Keep => return Vec::new(),
        Action::Missing(why) => return vec![format!("leaving out {name}: {why}")],
        Action::Restore { source, millis } => (source, moment::format(*millis)),
    };
    let kind = if source.continuous {
        "history"
    } else {
        "backup"
    };
    let mut lines = vec![format!("restoring {name} from its {kind}, as of {time}")];
    if source.status == Status::Broken {
        lines.push(format!(
            "warning: the history of table {name} broke, so it lacks the last writes"
        ));
    }
    if table.standing == Standing::Lost {
        lines.push(format!(
            "note: ZooKeeper had lost table {name}, so it may have been deleted on purpose"
        ));
    }
    // A newer backup adds little to a history, but any history may have had newer writes.
    let may_be_newer = table
        .backups
        .iter()
        .filter(|it| match (source.continuous, it.continuous) {
            (true, false) => false,
            (false, true) => true,
            _ => it.arn > source.arn,
        });
    for why in may_be_newer.filter_map(unusable) {
        lines.push(format!(
            "warning: a newer state of table {name} can't be restored: {why}"
        ));
    }
    lines
}

/// What keeps the command from knowing that nothing is missing.
pub(super) fn unknowns(
    survey: &Survey,
    plan: &Plan<'_>,
    cluster: &str,
    is_own: bool,
) -> Vec<Missing> {
    let mut unknowns = Vec::new();
    let mut add = |what: String, why: String| unknowns.push(Missing { what, why });
    if let Some(damage) = &survey.cluster.damage {
        add(
            "the catalogue, with the triggers".to_owned(),
            damage.clone(),
        );
    } else if is_own && survey.cluster.catalogue_millis.is_none() {
        add(
            "the catalogue".to_owned(),
            "this cluster has not written one: create lost triggers again".to_owned(),
        );
    }
    for Step { name, table, .. } in &plan.steps {
        if let Some(trouble) = &table.trouble {
            add(format!("the newest state of table {name}"), trouble.clone());
        }
    }
    if survey.hidden > 0 {
        add(
            format!("{} of the tables and triggers", survey.hidden),
            "the access key may not see them".to_owned(),
        );
    }
    if !plan.doubtful.is_empty() {
        add(
            format!("doubtful tables {}", plan.doubtful.join(", ")),
            format!(
                "they may have been deleted. To get one, see `minidynamo backup list --table TABLE`, and run \
                     `minidynamo restore --backup ARN --from-cluster {cluster} --with-settings`"
            ),
        );
    }
    unknowns
}
