use model::Response;
use shard::testing::{entry, put_vector, search};
use storage::state::MemoryStore;
use tokio::time::sleep;

use super::*;
use crate::operation::tests::Collected;

fn machine(number: u32) -> StateMachine {
    let (store, shard) = (Arc::new(MemoryStore::new()), ShardId::new(1, number));
    let mut machine = StateMachine::create(store, shard, vec![NodeId(1)]).unwrap();
    let puts = (0..3).map(|id| put_vector(id.into(), id, Some((&[1.0, id.into()], 0))));
    machine.apply(&[entry(1, 1, puts.collect())]).unwrap();
    machine
}

/// The number of hits.
async fn ask(searches: &Arc<Searches>, machine: &StateMachine, now: u64) -> Result<usize, Reason> {
    let sink = Arc::new(Collected::default());
    let reply = Reply::new(sink.clone(), 0, false, None);
    searches.start(
        machine,
        Arc::new(search(&[0.0, 0.0])),
        (reply, None),
        Arc::default(),
        now,
    );
    loop {
        let answer = sink.0.lock().pop();
        match answer.map(|(_, answer)| answer) {
            Some(Ok(Response::Nearest { hits, .. })) => return Ok(hits.len()),
            Some(other) => return Err(other.unwrap_err().reason),
            None => sleep(Duration::from_millis(1)).await,
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_build_goes_on_after_its_searches_were_told_to_retry() {
    let (searches, machine) = (Searches::new(Offload::Inline, u64::MAX), machine(0));
    let threads = searches.threads.forget_permits(MOST_THREADS);
    for _ in 0..2 {
        assert_eq!(ask(&searches, &machine, 0).await, Err(Reason::NoLeader));
    }
    searches.threads.add_permits(threads);
    let replica = searches.replicas.lock()[&machine.shard()].clone();
    drop(replica.preparing.lock().await);
    assert!(replica.searcher.is_prepared(machine.search_ticket()));
    assert_eq!(ask(&searches, &machine, 0).await, Ok(3));
}

#[tokio::test(start_paused = true)]
async fn a_lack_of_memory_is_reported_until_unused_codes_make_room() {
    let unlimited = Searches::new(Offload::Inline, u64::MAX);
    assert_eq!(ask(&unlimited, &machine(0), 0).await, Ok(3));
    let searches = Searches::new(Offload::Inline, unlimited.memory.used());
    let (first, mut second) = (machine(0), machine(1));
    assert_eq!(ask(&searches, &first, 0).await, Ok(3));
    assert_eq!(searches.sweep(0), "");
    assert_eq!(ask(&searches, &second, 0).await, Ok(3));
    assert!(searches.sweep(0).contains("slow on 1 replica "));
    assert_eq!(searches.sweep(SHORTAGE_MILLIS), "");
    for has_room in [false, true] {
        assert_eq!(ask(&searches, &second, UNUSED_MILLIS).await, Ok(3));
        assert_eq!(searches.sweep(UNUSED_MILLIS).is_empty(), has_room);
    }

    second.reload().unwrap();
    assert_eq!(ask(&searches, &second, UNUSED_MILLIS).await, Ok(3));
    assert_eq!(searches.sweep(UNUSED_MILLIS), "");
    drop(second);
    searches.sweep(UNUSED_MILLIS);
    assert_eq!(searches.memory.used(), 0);
}
