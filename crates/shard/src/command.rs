//! The content of a shard's Raft entries: the leader's clock and a batch of commands.
//!
//! A leader puts all commands that are waiting into one entry. The entry contains the leader's
//! clock because applying must not read a clock: two replicas that apply the same entry a week
//! apart must have identical bytes.
//!
//! The payload consists of a format number, the clock, the number of commands, and the commands as
//! encoded by their routers.
//!
//! The format also says by which rules the entry is applied, for example how long the shard keeps
//! responses. So all replicas apply it alike, whichever version they run.

use bytes::Bytes;
use model::codec::{self, Malformed};
use model::{Command, EncodedCommand, Level, limits};
use serde::Deserialize;

/// The format number, the first byte of every payload, and the level whose rules it stands for. All
/// have the same layout.
const FORMATS: [(u8, Level); 5] = [
    (FORMAT, Level::LINKS),
    (7, Level::LASTING_CLOSE),
    (6, Level::CHEAP_TOKENS),
    (5, Level::WIDER_LIMITS),
    (OLD_FORMAT, Level::FEATURES),
];
const FORMAT: u8 = 8;
const OLD_FORMAT: u8 = 4;
/// How long entries of [`OLD_FORMAT`] keep responses, in milliseconds.
const OLD_RESPONSE_MILLIS: u64 = 30_000;
/// The maximum number of bytes before the first command.
const HEAD_BYTES: usize = 16;

/// The commands of one Raft entry.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct CommandBatch {
    /// The leader's clock when it proposed the entry, in milliseconds since the Unix epoch.
    pub now_millis: u64,
    /// The commands in the order of their application.
    pub commands: Vec<Command>,
    /// The entry is applied by the rules of this level. It follows from the format.
    #[serde(skip)]
    pub level: Level,
}

/// The payload is not a [`CommandBatch`] in a known format.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CommandDecodeError {
    /// The payload is empty.
    #[error("an entry of commands has no bytes")]
    Empty,
    /// The payload was written by another version of this software.
    #[error("command format {0} is not known to this version")]
    UnknownFormat(u8),
    /// The payload is damaged or contains an unknown command.
    #[error("an entry of commands {0}")]
    Malformed(#[from] Malformed),
}

impl CommandBatch {
    /// Encodes the payload of a Raft entry for replicas of this version.
    pub fn encode(now_millis: u64, commands: &[EncodedCommand]) -> Bytes {
        Self::encode_for(Level::CURRENT, now_millis, commands)
    }

    /// Encodes the payload of a Raft entry for replicas that know this level.
    pub fn encode_for(level: Level, now_millis: u64, commands: &[EncodedCommand]) -> Bytes {
        let bytes: usize = commands.iter().map(|command| command.bytes().len()).sum();
        let mut buffer = Vec::with_capacity(HEAD_BYTES + bytes);
        let newest = FORMATS.iter().find(|(_, needed)| *needed <= level);
        buffer.push(newest.map_or(OLD_FORMAT, |(format, _)| *format));
        // The clock, the number of commands and the commands form the encoding of a `CommandBatch`.
        let mut buffer = codec::encode_to(&(now_millis, commands.len()), buffer);
        for command in commands {
            buffer.extend_from_slice(command.bytes());
        }
        buffer.into()
    }

    /// The inverse of [`CommandBatch::encode`]. Keys and values are slices of the payload.
    pub fn decode(payload: &Bytes) -> Result<Self, CommandDecodeError> {
        let first = *payload.first().ok_or(CommandDecodeError::Empty)?;
        let known = FORMATS.iter().find(|(format, _)| *format == first);
        let &(_, level) = known.ok_or(CommandDecodeError::UnknownFormat(first))?;
        let mut batch: Self = codec::decode(&payload.slice(1..))?;
        batch.level = level;
        Ok(batch)
    }

    /// The number of commands that a payload claims to have. Reads only its head.
    pub fn count(payload: &[u8]) -> usize {
        // The clock and the number are varints: seven bits in each byte, the lowest first.
        let mut numbers = (payload.get(1..).unwrap_or_default()).split_inclusive(|it| *it < 0x80);
        let bytes = numbers.nth(1).unwrap_or_default().iter().take(3);
        bytes.rfold(0, |count, byte| (count << 7) | usize::from(byte & 0x7f))
    }

    /// The entry drops stored responses that are older than this, in milliseconds.
    pub fn response_millis(&self) -> u64 {
        if self.level < Level::WIDER_LIMITS {
            OLD_RESPONSE_MILLIS
        } else {
            limits::RESPONSE_MILLIS
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::{Action, Condition, Key, RequestId, Write};

    fn put(value: &'static str) -> Command {
        Command::Write {
            request: RequestId {
                issued_millis: 5,
                client: 6,
                sequence: 7,
            },
            write: Write::new(
                Key::new("k".into()).unwrap(),
                Action::Put(value.into()),
                Condition::Always,
            ),
        }
    }

    #[test]
    fn a_batch_holds_the_commands_with_their_own_bytes() {
        let commands = [put("v"), Command::Seal];
        let payload = CommandBatch::encode(300, &commands.clone().map(Into::into));
        let pinned = [
            &[FORMAT, 0xac, 2, 2][..], // format, clock, number of commands
            &[0, 5, 6, 7, 1, b'k', 0, 0, 1, b'v', 0, 0, 6][..], // put, seal
        ];
        assert_eq!(payload, pinned.concat());
        let batch = CommandBatch {
            now_millis: 300,
            commands: commands.into(),
            level: Level::LINKS,
        };
        assert_eq!(CommandBatch::decode(&payload), Ok(batch));
        for end in 0..payload.len() {
            assert!(CommandBatch::decode(&payload.slice(..end)).is_err());
        }
    }

    #[test]
    fn a_batch_for_older_replicas_differs_only_by_its_format() {
        let commands: [EncodedCommand; 1] = [put("v").into()];
        let newest = CommandBatch::encode(300, &commands);
        for (level, format) in [
            (Level::FEATURES, 4),
            (Level::WIDER_LIMITS, 5),
            (Level::CHEAP_TOKENS, 6),
            (Level::LASTING_CLOSE, 7),
        ] {
            let older = CommandBatch::encode_for(level, 300, &commands);
            assert_eq!((older[0], older.slice(1..)), (format, newest.slice(1..)));
            assert_eq!(CommandBatch::decode(&older).unwrap().level, level);
        }
    }

    #[test]
    fn the_head_tells_the_number_of_commands() {
        for (now_millis, count) in [(0, 0), (1, 1), (300, 127), (1 << 41, 128), (u64::MAX, 1024)] {
            let payload = CommandBatch::encode(now_millis, &vec![put("v").into(); count]);
            assert_eq!(CommandBatch::count(&payload), count);
        }
        assert_eq!(CommandBatch::count(&[]), 0);
    }

    #[test]
    fn decoded_values_are_slices_of_the_payload() {
        let payload = CommandBatch::encode(1, &[put("value").into()]);
        let decoded = CommandBatch::decode(&payload).unwrap();
        let [Command::Write { write, .. }] = &decoded.commands[..] else {
            unreachable!("it was one write");
        };
        let Action::Put(value) = &write.action else {
            unreachable!("it was a put");
        };
        assert!(payload.as_ptr_range().contains(&value.as_ptr()));
    }

    #[test]
    fn an_entry_of_another_version_is_named() {
        let decode = |bytes: &'static [u8]| CommandBatch::decode(&bytes.into());
        assert_eq!(decode(&[]), Err(CommandDecodeError::Empty));
        assert_eq!(
            decode(&[3, 0, 0]),
            Err(CommandDecodeError::UnknownFormat(3))
        );
    }

    #[test]
    fn debug_shows_no_user_data() {
        let shown = format!("{:?}", put("secret"));
        assert!(
            !shown.contains("secret") && shown.contains("6 B"),
            "{shown}"
        );
    }
}
