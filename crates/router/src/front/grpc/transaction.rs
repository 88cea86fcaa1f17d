//! `Cluster.Transaction`.

use ::dynamodb::access::Right;
use api::Error;
use api::v1::{TransactionRequest, TransactionResponse, TransactionShard};
use model::{Decision, Participant, TransactionState};
use tokio::time::timeout_at;
use txn::Standing;
use txn::recovery::Event;

use crate::core::database::Database;
use crate::core::database::call::Call;
use crate::core::transaction::plan::Group;

pub(crate) async fn transaction(
    database: &Database,
    request: TransactionRequest,
    call: Call<'_>,
) -> Result<TransactionResponse, Error> {
    database.admin(call, None, Right::Operator)?;
    let invalid = |_| {
        Error::invalid(
            "id",
            "a transaction's id, as status shows it, has 32 hexadecimal digits",
        )
    };
    let id = request.id.parse().map_err(invalid)?;
    let decision = |commit| {
        if commit {
            Decision::Committed
        } else {
            Decision::Cancelled
        }
    };
    let examined = Box::pin(
        database
            .transactions
            .examine(id, request.commit.map(decision)),
    );
    let late = |_| Error::outcome_unknown("ZooKeeper or the shards did not answer in time");
    let findings = timeout_at(call.deadline, examined).await.map_err(late)??;
    let ledger = match findings.ledger {
        None => "missing",
        Some(Standing::Pending) => "pending",
        Some(Standing::Decided(Decision::Committed)) => "committed",
        Some(Standing::Decided(Decision::Cancelled)) => "cancelled",
    };
    let groups = findings.plan.groups.iter().zip(&findings.answers);
    Ok(TransactionResponse {
        ledger: ledger.to_owned(),
        shards: groups
            .map(|(group, answer)| shard(group, *answer, &findings.plan.participants))
            .collect(),
        needs_operator: findings.needs_operator(),
    })
}

fn shard(group: &Group, answer: Event, participants: &[Participant]) -> TransactionShard {
    let table = group.table.as_deref();
    let key = |position: &usize| {
        let (key, mut text) = (&participants.get(*position)?.key, Vec::new());
        let item = table?.settings.schema.item(&key.partition, &key.sort)?;
        ::dynamodb::item_file::write(item.as_bytes(), &mut text);
        String::from_utf8(text).ok()
    };
    let state = match answer {
        Event::Answered { state, .. } => match state {
            TransactionState::Prepared => "prepared",
            TransactionState::Committed => "committed",
            TransactionState::Cancelled => "cancelled",
            TransactionState::Unknown => "not committed",
            TransactionState::Forgotten => "forgotten",
        },
        Event::NotPrepared { .. } => "not prepared",
        Event::TableDeleted { .. } => "deleted",
        _ => "no answer",
    };
    TransactionShard {
        table: table.map_or_else(|| group.shard.table.to_string(), |it| it.name.to_string()),
        shard: group.shard.number,
        state: state.to_owned(),
        keys: group.positions.iter().filter_map(key).collect(),
    }
}
