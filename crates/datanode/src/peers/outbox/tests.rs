use api::internal::{Append, Entry, Heartbeat, Quiesce};
use futures::{FutureExt, StreamExt};

use super::*;
use crate::peers::overtaking::STUCK;

fn outbox() -> Arc<Outbox> {
    Arc::new(Outbox::new(
        Scheduler::default(),
        PeerFrame {
            from: 1,
            to: 2,
            incarnation: 3,
            ..PeerFrame::default()
        },
    ))
}

fn message(shard: u32, payload: usize) -> GroupMessage {
    GroupMessage {
        shard,
        body: Some(Body::Append(Append {
            entries: vec![Entry {
                payload: vec![0; payload].into(),
                ..Entry::default()
            }],
            ..Append::default()
        })),
        ..GroupMessage::default()
    }
}

fn shards(frame: &PeerFrame) -> Vec<u32> {
    frame.messages.iter().map(|message| message.shard).collect()
}

#[tokio::test]
async fn what_gathers_while_the_transport_is_busy_goes_in_one_frame() {
    let outbox = outbox();
    let mut frames = outbox.frames(Lane::Main);
    assert!(frames.next().now_or_never().is_none());
    outbox.push((1..3).map(|shard| message(shard, 10)));
    outbox.push([message(3, 10)].into_iter());
    let frame = frames.next().await.unwrap();
    assert_eq!((frame.from, frame.to, frame.incarnation), (1, 2, 3));
    assert_eq!(shards(&frame), [1, 2, 3]);
    assert!(frames.next().now_or_never().is_none());
}

#[tokio::test]
async fn whoever_waits_for_a_frame_is_woken() {
    let outbox = outbox();
    let mut frames = outbox.frames(Lane::Main);
    let waiting = tokio::spawn(async move { frames.next().await });
    tokio::task::yield_now().await;
    outbox.push_sign();
    assert_eq!(waiting.await.unwrap().unwrap().messages, []);
}

#[tokio::test]
async fn a_sign_is_a_frame_of_its_own_before_the_messages() {
    let outbox = outbox();
    let mut frames = outbox.frames(Lane::Main);
    outbox.push([message(1, 10)].into_iter());
    outbox.push_sign();
    outbox.push_sign();
    assert_eq!(frames.next().await.unwrap().messages, []);
    assert_eq!(shards(&frames.next().await.unwrap()), [1]);
    assert!(frames.next().now_or_never().is_none());
}

#[tokio::test]
async fn frames_are_not_too_large_and_what_there_is_no_room_for_is_dropped() {
    let outbox = outbox();
    let mut frames = outbox.frames(Lane::Main);
    let large = FRAME_BYTES / 2;
    let fit = QUEUED_BYTES / (large + MESSAGE_BYTES + ENTRY_BYTES);
    for shard in 0..1_000 {
        outbox.push([message(shard, large)].into_iter());
    }
    let mut came = Vec::new();
    while let Some(Some(frame)) = frames.next().now_or_never() {
        assert!(frame.messages.len() <= 2);
        came.extend(shards(&frame));
    }
    let expected: Vec<_> = (0..1_000).take(fit).collect();
    assert_eq!(came, expected);
    outbox.push((0..20_000).map(|shard| message(shard, 0)));
    let frame = frames.next().await.unwrap();
    assert_eq!(frame.messages.len(), QUEUED_MESSAGES);
}

#[tokio::test]
async fn a_new_stream_begins_with_what_comes_from_now_on_and_ends_the_old_one() {
    let outbox = outbox();
    let mut old = outbox.frames(Lane::Main);
    outbox.push([message(1, 10)].into_iter());
    outbox.push_sign();
    let mut new = outbox.frames(Lane::Main);
    assert_eq!(old.next().await, None);
    outbox.push([message(2, 10)].into_iter());
    assert_eq!(shards(&new.next().await.unwrap()), [2]);
}

#[tokio::test(start_paused = true)]
async fn all_but_appends_overtake_many_bytes_while_these_arrive() {
    let outbox = outbox();
    let (mut main, mut express) = (outbox.frames(Lane::Main), outbox.frames(Lane::Express));
    // Sends an append, two other messages and a sign. Returns how many of them overtake.
    let mut overtaking = || {
        let others = [
            Body::Heartbeat(Heartbeat::default()),
            Body::Quiesce(Quiesce::default()),
        ];
        let others = others.map(|body| GroupMessage {
            body: Some(body),
            ..GroupMessage::default()
        });
        outbox.push([message(1, 10)].into_iter().chain(others));
        outbox.push_sign();
        let frames = std::iter::from_fn(|| express.next().now_or_never().flatten());
        frames.map(|it| it.messages.len().max(1)).sum::<usize>()
    };
    let report = |received_stream, received_bytes| {
        let frame = PeerFrame {
            received_stream,
            received_bytes,
            ..PeerFrame::default()
        };
        outbox.received(&frame, &Arrived::default());
    };
    outbox.push([message(1, 300_000)].into_iter());
    assert_eq!(
        main.next().await.unwrap().messages,
        [],
        "a stream begins with a small frame"
    );
    let stream = main.next().await.unwrap().stream;
    let before_it_connects = overtaking();
    for bytes in [1000, 2000, 3000] {
        report(stream, bytes);
        assert_eq!(overtaking(), 3, "slow");
        tokio::time::advance(STUCK / 2).await;
        assert_eq!(overtaking(), 3, "slow");
        tokio::time::advance(STUCK / 2).await;
    }
    report(stream, 3000);
    assert_eq!(overtaking(), 0, "stuck");
    assert_eq!(before_it_connects, 0);
    let mut main = outbox.frames(Lane::Main);
    outbox.push([message(1, 300_000)].into_iter());
    main.next().await.unwrap();
    let next_stream = main.next().await.unwrap().stream;
    report(stream, 4000);
    assert_eq!(overtaking(), 0, "a new stream is no progress");
    report(next_stream, 1);
    assert_eq!(overtaking(), 3);
    report(next_stream, 299_000);
    assert_eq!(overtaking(), 0, "few bytes are left");
}

#[cfg(feature = "mutants")]
#[test]
fn the_mutants_are_noticed() {
    for (name, message) in [
        ("QuiesceBehindEntries", "slow"),
        ("StuckEntriesOvertaken", "stuck"),
        ("SignsOvertakeStuckEntries", "stuck"),
    ] {
        let test = all_but_appends_overtake_many_bytes_while_these_arrive;
        mutants::assert_noticed(mutants::Mutant(name), test, message);
    }
}
