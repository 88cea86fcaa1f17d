//! Calls a trigger's function, and reports dropped batches to its destination.

use ::triggers::{Destination, Dropped, Outcome};
use bytes::Bytes;
use model::Stream;
use tokio::time::timeout;
use tracing::warn;

use super::run::Run;

/// `None` if the trigger has stopped before the call began. The event is built only for a call that
/// may begin, which bounds the memory for events.
pub(super) async fn invoke(
    run: &Run,
    name: &str,
    event: impl FnOnce() -> Bytes,
    partial_failures: bool,
) -> Option<Outcome> {
    let admin = run.admin();
    let (Some(functions), Some(function)) = (&admin.options.functions, admin.function(name)) else {
        return Some(Outcome::not_reached(format!(
            "function {name} has no address: name it in --function of all routers"
        )));
    };
    let calls = run.shared.calls_to(&function);
    let admitted = async {
        let permit = calls.acquire().await.ok()?;
        run.lease.hold(&run.session).await;
        Some(permit)
    };
    let _permit = run.stop.run_until_cancelled(admitted).await??;
    if run.stop.is_cancelled() {
        return None;
    }
    let limit = function.timeout;
    let answer = timeout(limit, functions.invoke(name, event(), partial_failures)).await;
    Some(answer.unwrap_or_else(|_| {
        Outcome::failed(format!("the function did not answer within {limit:?}"))
    }))
}

/// Logs and counts a dropped batch, once its destination has the report.
pub(super) async fn report(run: &Run, dropped: &Dropped) -> Option<Result<(), String>> {
    let (options, trigger) = (&run.admin().options, &run.trigger);
    // The id of a shard depends only on that of its stream, which may be gone.
    let stream = Stream {
        id: trigger.stream,
        old_image: false,
        new_image: false,
        disabled: None,
        shard_age_millis: None,
    };
    let shard = ::dynamodb::stream::shard_id(&stream, dropped.shard);
    let (request, now) = (::triggers::uuid(rand::random()), run.admin().now_millis());
    let report = || dropped.report(&trigger.settings, &shard, &request, now);
    let problem = match trigger.settings.destination() {
        None => None,
        Some(Destination::Function(name)) => invoke(run, &name, report, false)
            .await?
            .problem()
            .map(str::to_owned),
        Some(Destination::Bucket(name)) => match options.export_buckets.get(&name) {
            None => Some(format!(
                "name bucket {name} in --export-buckets of all routers"
            )),
            Some(bucket) => {
                let key = ::triggers::object_key(&trigger.uuid, &shard, &request, now);
                let content = options.environment.scheduler.compute(report).await;
                let put = timeout(
                    options.timing.backups.store_timeout,
                    bucket.put(&key, content),
                );
                match run.stop.run_until_cancelled(put).await? {
                    Ok(stored) => stored.err().map(|error| error.0),
                    Err(_) => Some("it does not answer".to_owned()),
                }
            }
        },
    };
    if let Some(problem) = problem {
        return Some(Err(format!(
            "the destination for dropped batches fails: {problem}"
        )));
    }
    let [first, last] = [dropped.records.first(), dropped.records.last()]
        .map(|it| it.map(|it| ::dynamodb::stream::sequence_number(dropped.shard, it.position)));
    warn!(
        trigger = %trigger.uuid,
        table = %trigger.table,
        %shard,
        first,
        last,
        condition = dropped.condition.name(),
        "a trigger has dropped a batch"
    );
    run.change(|it| it.state.dropped_batches += 1);
    run.shared.steering.note_drop();
    Some(Ok(()))
}
