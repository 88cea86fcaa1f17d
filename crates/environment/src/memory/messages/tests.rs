use std::sync::atomic::Ordering;

use futures::{StreamExt as _, poll, stream};
use http_body_util::{BodyExt as _, StreamBody};
use tokio::sync::mpsc;

use super::*;

const MIB: usize = 1 << 20;

fn refuse(refusal: Refusal) -> Status {
    Status::resource_exhausted(format!("{refusal:?}"))
}

/// A request body fed by the test, and its memory.
struct Script {
    sender: mpsc::UnboundedSender<Vec<u8>>,
    body: Arriving,
    memory: Arc<Memory>,
}

impl Script {
    fn new(is_stream: bool) -> Self {
        let (sender, mut receiver) = mpsc::unbounded_channel::<Vec<u8>>();
        let pieces = stream::poll_fn(move |cx| receiver.poll_recv(cx));
        let frames = pieces.map(|data| Ok::<_, Status>(Frame::data(Bytes::from(data))));
        let memory = Memory::new(32 * MIB);
        let body = Arriving {
            body: Body::new(StreamBody::new(frames)),
            held: Arc::new(Held::new(Arc::clone(&memory), Arc::default())),
            limits: MessageLimits {
                longest: 8 * MIB,
                streams: &[],
                refuse,
            },
            is_stream,
            arrived: None,
            position: Position::default(),
            message_bytes: 0,
            taken_bytes: 0,
            window: None,
            delayed: None,
        };
        Self {
            sender,
            body,
            memory,
        }
    }

    fn send(&self, data: impl Into<Vec<u8>>) {
        self.sender.send(data.into()).unwrap();
    }

    async fn next(&mut self) -> Result<(), String> {
        let frame = self.body.frame().await.unwrap();
        frame
            .map(drop)
            .map_err(|status| status.message().to_owned())
    }
}

fn prefix(length: usize) -> Vec<u8> {
    let mut prefix = vec![0];
    prefix.extend((length as u32).to_be_bytes());
    prefix
}

#[test]
fn messages_are_found_however_they_are_cut() {
    let mut bytes = Vec::new();
    for length in [3, 0, 300, 1] {
        bytes.extend(prefix(length));
        bytes.extend(vec![9; length]);
    }
    for size in 1..bytes.len() {
        let mut position = Position::default();
        let mut begun = 0;
        let mut ended = 0;
        for piece in bytes.chunks(size) {
            let brought = position.advance(piece);
            begun += usize::from(brought.begin == Some(300));
            ended += usize::from(brought.end);
        }
        assert!(!position.is_within(), "pieces of {size}");
        assert!(begun <= 1 && ended >= 1, "pieces of {size}");
        // The long message starts in one part and ends in another, unless the first part contains
        // all of it.
        assert_eq!(begun, usize::from(size < 318), "pieces of {size}");
    }
}

#[tokio::test]
async fn a_message_has_its_room_before_it_is_read() {
    let mut script = Script::new(false);
    script.send(prefix(4 * MIB));
    script.next().await.unwrap();
    assert_eq!(script.memory.used(), 4 * MIB);
    script.send(vec![0; 4 * MIB]);
    script.next().await.unwrap();
    // A call's message stays reserved until the call is answered.
    assert!(poll!(Box::pin(script.next())).is_pending());
    assert_eq!(script.memory.used(), 4 * MIB);
    let Script { body, memory, .. } = script;
    drop(body);
    assert_eq!(memory.used(), 0);
}

#[tokio::test]
async fn a_message_of_a_stream_gives_its_room_back_when_the_next_is_asked_for() {
    let mut script = Script::new(true);
    script.send(prefix(MIB));
    script.next().await.unwrap();
    let mut end_and_begin = vec![0; MIB];
    end_and_begin.extend(prefix(2 * MIB));
    script.send(end_and_begin);
    script.next().await.unwrap();
    assert_eq!(script.memory.used(), 3 * MIB);
    assert!(poll!(Box::pin(script.next())).is_pending());
    assert_eq!(script.memory.used(), 2 * MIB);
}

#[tokio::test(start_paused = true)]
async fn a_message_waits_for_room_and_is_refused_if_there_comes_none() {
    let mut script = Script::new(false);
    assert!(script.body.held.grow(2 * MIB));
    script.send(prefix(7 * MIB));
    assert!(poll!(Box::pin(script.next())).is_pending());
    assert_eq!(script.next().await.unwrap_err(), "NoRoom");
    assert_eq!(script.memory.used(), 2 * MIB);
    let mut script = Script::new(false);
    assert!(script.body.held.grow(2 * MIB));
    script.send(prefix(7 * MIB));
    assert!(poll!(Box::pin(script.next())).is_pending());
    script.body.held.shrink(2 * MIB);
    script.next().await.unwrap();
    assert_eq!(script.memory.used(), 7 * MIB);
}

#[tokio::test]
async fn what_is_too_long_is_left_to_the_transport() {
    let mut script = Script::new(false);
    script.send(prefix(100 * MIB));
    script.next().await.unwrap();
    assert_eq!(script.memory.used(), 0);
}

/// Sends one part per second as long as they are accepted.
async fn drip(script: &mut Script, bytes: usize, seconds: u64) -> Result<(), String> {
    for _ in 0..seconds {
        script.send(vec![0; bytes]);
        script.next().await?;
        let second = Duration::from_secs(1);
        if let Ok(early) = tokio::time::timeout(second, script.next()).await {
            return early;
        }
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_message_that_arrives_too_slowly_is_given_up() {
    for is_stream in [false, true] {
        let mut script = Script::new(is_stream);
        script.send(prefix(8 * MIB));
        script.next().await.unwrap();
        drip(&mut script, 80 * 1024, 60).await.unwrap();
        let slow = drip(&mut script, 50 * 1024, 25).await;
        assert_eq!(slow.unwrap_err(), "TooSlow");
    }
}

#[tokio::test(start_paused = true)]
async fn a_stream_may_be_silent_between_messages_and_a_call_may_not() {
    let hour = Duration::from_secs(3600);
    let mut script = Script::new(true);
    script.send(prefix(0));
    script.next().await.unwrap();
    let silent = tokio::time::timeout(hour, script.next()).await;
    assert!(silent.is_err(), "nothing happens");
    // A stream may be silent before its first message and after a message.
    for sent in [None, Some(prefix(0))] {
        let mut script = Script::new(false);
        if let Some(sent) = sent {
            script.send(sent);
            script.next().await.unwrap();
        }
        let given_up = tokio::time::timeout(hour, script.next()).await.unwrap();
        assert_eq!(given_up.unwrap_err(), "TooSlow");
    }
}

#[tokio::test(start_paused = true)]
async fn a_body_that_is_not_asked_is_not_too_slow() {
    let mut script = Script::new(true);
    script.send(prefix(MIB));
    script.next().await.unwrap();
    assert!(poll!(Box::pin(script.next())).is_pending());
    tokio::time::sleep(Duration::from_secs(100)).await;
    script.send(vec![0; 10]);
    script.next().await.unwrap();
    assert!(poll!(Box::pin(script.next())).is_pending());
}

#[tokio::test]
async fn large_answers_are_counted_until_they_are_gone() {
    let memory = Memory::new(32 * MIB);
    let held = Arc::new(Held::new(Arc::clone(&memory), Arc::default()));
    let frames = [100, MIB].map(|length| Ok::<_, Status>(Frame::data(vec![0; length].into())));
    let body = Body::new(StreamBody::new(stream::iter(frames)));
    let sent = Leaving { body, held }.collect().await.unwrap();
    assert_eq!(memory.used.load(Ordering::Relaxed), MIB);
    drop(sent);
    assert_eq!(memory.used(), 0);
}

#[cfg(feature = "mutants")]
#[test]
fn the_mutant_is_noticed() {
    assert!(mutants::is_noticed(
        mutants::Mutant("MessageBeyondBudget"),
        a_message_waits_for_room_and_is_refused_if_there_comes_none
    ));
}
