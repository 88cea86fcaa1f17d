//! Many requests to three nodes that are slow or stuck, in paused time.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use api::internal::PeerFrame;
use futures::future::join_all;
use locks::Mutex;
use model::{Command, Consistency, IndexWrite, Key, Read, Upkeep};
use rpc::local::{Answers, Caller, LocalNode, LocalStream};

use super::*;
use crate::core::data_nodes::mocked;

const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const MILLI: Duration = Duration::from_millis(1);

/// How long a node needs for the operation with this number. `None`: it never answers.
type Speed = fn(NodeId, u64) -> Option<Duration>;

/// Executes one operation after the other, and counts them.
#[derive(Clone)]
struct Node {
    id: NodeId,
    speed: Speed,
    received: Arc<AtomicU32>,
}

struct Stream {
    node: Node,
    answers: Arc<Answers>,
    busy_until: Mutex<Instant>,
}

impl LocalNode for Node {
    fn operate(&self, answers: Answers) -> Box<dyn LocalStream> {
        Box::new(Stream {
            node: self.clone(),
            answers: Arc::new(answers),
            busy_until: Mutex::new(Instant::now()),
        })
    }

    fn raft(&self, _: PeerFrame) {}
}

impl LocalStream for Stream {
    fn take(&self, _: Envelope, operations: &[Operation], _: u32, caller: &mut dyn Caller) {
        for operation in operations {
            if *operation == Operation::Read(Read::Voucher) {
                caller.answer(Answer::new(Err(Error::invalid("kind", "no voucher"))));
                continue;
            }
            let number = caller.wait(operation).unwrap();
            self.node.received.fetch_add(1, Relaxed);
            let Some(time) = (self.node.speed)(self.node.id, number) else {
                continue;
            };
            let end = Instant::now().max(*self.busy_until.lock()) + time;
            *self.busy_until.lock() = end;
            let answers = Arc::clone(&self.answers);
            tokio::spawn(async move {
                sleep_until(end).await;
                answers(number, Answer::new(Ok(Response::Item(None))));
            });
        }
    }

    fn cancel(&self, _: Vec<u64>) {}
}

/// Each client sends the operation 20 times. Returns the number of repeats, and the longest request.
async fn load(speed: Speed, clients: u32, operation: Operation) -> (u32, Duration) {
    let received = Arc::<AtomicU32>::default();
    let node = |id| Node {
        id,
        speed,
        received: Arc::clone(&received),
    };
    let (nodes, _offers) = mocked::connect(&NODES, node).await;
    let client = async |_| {
        let mut longest = Duration::ZERO;
        for _ in 0..20 {
            let begun = Instant::now();
            let request = Request {
                shard: ShardId::new(1, 0),
                replicas: &NODES,
                operation: operation.clone(),
                needs: Needs::AllWrites,
                deadline: begun + Duration::from_mins(1),
                split: AfterSplit::default(),
            };
            let end = if command_bytes(&operation) > 100_000 {
                nodes.run_bulk(request, async || Reread::Same).await
            } else {
                nodes.run(request, async || Reread::Same).await
            };
            assert!(matches!(end, End::Answer(Ok(_))), "{end:?}");
            longest = longest.max(begun.elapsed());
        }
        longest
    };
    let longest = join_all((0..clients).map(client)).await.into_iter().max();
    (received.load(Relaxed) - 20 * clients, longest.unwrap())
}

fn get(consistency: Consistency) -> Operation {
    let key = Key::new("key".into()).unwrap();
    Operation::Read(Read::Get { key, consistency })
}

#[tokio::test(start_paused = true)]
async fn full_nodes_get_few_repeats() {
    for operation in [
        get(Consistency::Eventual),
        get(Consistency::Strong),
        Command::Seal.into(),
    ] {
        let (repeats, _) = load(|_, _| Some(20 * MILLI), 200, operation.clone()).await;
        assert!(repeats < 1200, "{repeats} for 4000 of {operation:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_paused_node_or_a_hung_disk_costs_a_read_one_timeout() {
    let paused: Speed = |node, _| (node != NODES[0]).then_some(Duration::ZERO);
    let hung: Speed = |node, number| (node != NODES[0] || number % 4 == 0).then_some(MILLI);
    for (speed, clients) in [(paused, 600), (hung, 100)] {
        for (consistency, limit) in [(Consistency::Eventual, 200), (Consistency::Strong, 600)] {
            let (_, longest) = load(speed, clients, get(consistency)).await;
            assert!(longest <= limit * MILLI, "{longest:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_load_is_rarely_repeated_although_its_queue_is_longer_than_its_timeout() {
    let writes = vec![IndexWrite {
        position: 1,
        key: Key::new("key".into()).unwrap(),
        entry: vec![1; 256 << 10].into(),
    }];
    let command = Command::from(Upkeep::Load {
        source: 0,
        writes,
        last: 1,
    });
    let (repeats, longest) = load(|_, _| Some(400 * MILLI), 90, command.into()).await;
    assert!(
        repeats < 180 && longest > 10_000 * MILLI,
        "{repeats} for 1800, {longest:?}"
    );
}
