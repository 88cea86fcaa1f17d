//! What is accounted: an operation, and what it has used.

use ::dynamodb::units;
use api::{Error, Reason};
use model::{Action, Consistency, Key, Response, Scan, Search, Table, Write};

use crate::core::access::limits::{Use, write_units};
use crate::core::activity::ItemCounts;
use crate::core::activity::slow::IndexRef;
use crate::core::database::gate::TableRef;
use crate::core::metrics::Kind;

/// An operation, with what it reads or writes.
#[derive(Clone, Copy)]
pub(crate) enum Subject<'a> {
    Get(TableRef<'a>, &'a Key, Consistency),
    Write(TableRef<'a>, &'a Write),
    /// Of a table, or of one of its indexes.
    Page(&'a str, Option<&'a IndexRef>, &'a Scan, Consistency),
    Search(&'a str, &'a IndexRef, &'a Search),
    /// With the number of the stream's shard.
    Changes(&'a str, u32, Consistency),
    TransactGet(&'a [(TableRef<'a>, Key)]),
    /// With the client and its token.
    TransactWrite(&'a [(TableRef<'a>, Write)], (&'a str, &'a str)),
}

/// What an attempt has used, as far as its [`Subject`] does not tell.
#[derive(Clone, Copy, Default)]
pub(crate) struct Used {
    /// What the shards have read for it. `None`: it counts as failed for its table.
    pub(crate) bytes: Option<usize>,
    /// The size of a read's answer, or of the written item if the response tells it.
    pub(crate) item_bytes: Option<usize>,
    /// Only for a get, a page or a search.
    pub(crate) items: Option<ItemCounts>,
    /// The key's units beyond those that the bytes explain.
    pub(crate) more_units: f64,
    /// The same for the turn's cost.
    pub(crate) more_work: u64,
    /// Why the shards have refused it.
    pub(crate) failure: Option<Reason>,
    /// A transaction has met only others. The router may repeat it, so its table counts no units.
    pub(crate) is_conflict: bool,
}

impl Used {
    pub(crate) fn read(bytes: usize) -> Self {
        Self {
            bytes: Some(bytes),
            item_bytes: Some(bytes),
            ..Self::default()
        }
    }

    /// Some writes report a failure in their response.
    pub(crate) fn written(response: &Response) -> Self {
        let (item_bytes, failure) = match response {
            Response::Written(written) => (Some(written.bytes as usize), None),
            Response::FailedFor(item) => (Some(item.len()), Some(Reason::ConditionFailed)),
            Response::UpdateFailed(_) => (None, Some(Reason::InvalidRequest)),
            _ => (None, None),
        };
        Self {
            bytes: failure.is_none().then_some(0),
            item_bytes,
            failure,
            ..Self::default()
        }
    }
}

impl<'a> Subject<'a> {
    /// A transaction queues with the requests of its first table, and is logged with it.
    pub(super) fn table(self) -> &'a str {
        match self {
            Self::Get(table, ..) | Self::Write(table, _) => table.name(),
            Self::Page(table, ..) | Self::Search(table, ..) | Self::Changes(table, ..) => table,
            Self::TransactGet(keys) => keys.first().map_or("", |it| it.0.name()),
            Self::TransactWrite(writes, _) => writes.first().map_or("", |it| it.0.name()),
        }
    }

    /// The index that it reads.
    pub(super) fn index(self) -> Option<&'a IndexRef> {
        match self {
            Self::Page(_, index, ..) => index,
            Self::Search(_, index, _) => Some(index),
            _ => None,
        }
    }

    /// Some may be repeated.
    pub(super) fn tables(self) -> Vec<&'a str> {
        match self {
            Self::TransactGet(keys) => keys.iter().map(|it| it.0.name()).collect(),
            Self::TransactWrite(writes, _) => writes.iter().map(|it| it.0.name()).collect(),
            _ => vec![self.table()],
        }
    }

    /// The tables whose items it may change. Some may be repeated.
    pub(crate) fn changed_tables(self) -> impl Iterator<Item = TableRef<'a>> {
        let (single, several) = match self {
            Self::Write(table, write) => (Some((table, write)), &[][..]),
            Self::TransactWrite(writes, _) => (None, writes),
            _ => (None, &[][..]),
        };
        let several = several.iter().map(|(table, write)| (*table, write));
        let writes = single.into_iter().chain(several);
        writes.filter_map(|(table, write)| (write.action != Action::Keep).then_some(table))
    }

    /// The number of its shard, if it is about one item.
    pub(super) fn shard_in(self, table: &Table) -> Option<u32> {
        let (Self::Get(_, key, _) | Self::Write(_, Write { key, .. })) = self else {
            return None;
        };
        Some(table.shard_of(key.hash())?.1.number)
    }

    pub(super) fn needs_leader(self) -> bool {
        !matches!(self, Self::Get(_, _, it) if it != Consistency::Strong)
    }

    /// Refuses writes that their tables don't allow.
    pub(super) fn check(self) -> Result<(), Error> {
        match self {
            Self::Write(table, write) => {
                table.check_writable()?;
                table.check_indexes(write)
            }
            Self::TransactWrite(writes, _) => {
                writes.iter().try_for_each(|it| it.0.check_writable())
            }
            _ => Ok(()),
        }
    }

    pub(super) fn kind(self) -> Kind {
        match self {
            Self::Get(..) => Kind::Get,
            Self::Write(_, write) => Kind::of(&write.action),
            Self::Page(_, _, scan, _) => Kind::of_page(scan),
            Self::Search(..) => Kind::Search,
            Self::Changes(..) => Kind::ReadStream,
            Self::TransactGet(_) => Kind::TransactGet,
            Self::TransactWrite(..) => Kind::TransactWrite,
        }
    }

    pub(super) fn uses(self) -> Use {
        match self {
            Self::Write(..) | Self::TransactWrite(..) => Use::Write,
            _ => Use::Read,
        }
    }

    /// What the key pays before the result is known.
    pub(super) fn least_units(self) -> f64 {
        match self {
            Self::Write(_, write) => write_units(write),
            Self::TransactWrite(writes, _) => writes
                .iter()
                .map(|it| units::TRANSACTION * write_units(&it.1))
                .sum(),
            _ => units::read(0, Consistency::Eventual),
        }
    }

    /// What the key pays in all.
    pub(super) fn units(self, used: &Used) -> f64 {
        let bytes = used.item_bytes.unwrap_or(0);
        let explained = match self {
            Self::Get(.., it) | Self::Page(.., it) | Self::Changes(.., it) => {
                units::read(bytes, it)
            }
            Self::Write(_, write) => units::write(write.sent_bytes().max(bytes)),
            Self::TransactWrite(..) => self.least_units(),
            Self::Search(..) | Self::TransactGet(_) => 0.0,
        };
        explained + used.more_units
    }
}
