//! What `--everything` says before it starts.

use ::backup::holdings::some_of;
use dynamodb::backup::survey::{Cluster, Elsewhere, Standing};

use super::Missing;
use crate::commands::backup::catalog::Status;
use crate::commands::restore::choice::unusable;
use crate::commands::restore::plan::{Action, Plan, Step};
use crate::commands::restore::survey::Survey;
use crate::failure::Failure;
use crate::moment;
use crate::output::units::count;

/// If a cluster and its clone share a store, either may keep the id. Only the operator knows which
/// one was the original.
pub(super) fn refuse_shared_id(cluster: &Cluster, id: &str) -> Result<(), Failure> {
    if cluster.forks.is_empty() {
        return Ok(());
    }
    let others: Vec<_> = cluster.forks.iter().map(ToString::to_string).collect();
    Err(Failure::usage(format!(
        "a cluster and its copy both had the id {id}, until one took the id {}: compare them with `backup list`, \
         and give the original's id, with --ignore-copies if that is {id}",
        others.join(" or ")
    )))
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
    for id in &cluster.forks {
        lines.push(format!("warning: a copy of that cluster went on as {id}: make sure that you restore the original"));
    }
    for id in &cluster.unreadable {
        lines.push(format!("warning: the catalogue of cluster {id} is damaged, or of a later release: if that was a copy of this one, make sure that you restore the original"));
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

/// A note for each other cluster whose tables only the store has.
pub(super) fn other_clusters(cluster: &Cluster) -> Vec<String> {
    let note = |other: &Elsewhere| {
        let id = other.cluster;
        // The access key may see none of the names.
        let names = match &other.tables[..] {
            [] => String::new(),
            names => format!(" ({})", some_of(names)),
        };
        format!(
            "note: the backup store also has tables of cluster {id}{names}. If that cluster is lost, \
             run `minidynamo restore --everything --from-cluster {id}`"
        )
    };
    let others = cluster.elsewhere.iter().filter(|it| !it.is_own);
    others.map(note).collect()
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
    for former in survey.cluster.elsewhere.iter().filter(|it| it.is_own) {
        let id = former.cluster;
        for name in &former.tables {
            add(
                format!("table {name}"),
                format!(
                    "it is only in the backup store, under the cluster's former id {id}: run \
                     `minidynamo restore --from-cluster {id} --with-settings -- {name}`, or give \
                     --backup with an ARN from `minidynamo backup list`. If you have deleted it on \
                     purpose, delete its backups"
                ),
            );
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

#[cfg(test)]
mod tests {
    use model::ClusterId;

    use super::*;

    #[test]
    fn an_id_that_two_clusters_had_is_refused() {
        let mut cluster = Cluster::default();
        cluster.former_ids.push(ClusterId(1));
        assert!(refuse_shared_id(&cluster, "asked").is_ok());
        let id = ClusterId(2);
        cluster.forks.push(id);
        let message = refuse_shared_id(&cluster, "asked").unwrap_err().message;
        assert!(message.contains(&id.to_string()) && message.contains("--ignore-copies"));
    }
}
