//! Decides which tables run: at the start, and while the source creates and deletes tables.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use environment::join_all;
use futures::future::join;
use futures::{FutureExt, StreamExt, stream};
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::description::Description;
use crate::directory::{Directory, Folder};
use crate::lease::{LAST_TAG_TIMEOUT, Lease};
use crate::shared::Shared;
use crate::state::{State, Store};
use crate::tables::{self, Identities, Pair};
use crate::{Error, Options, Progress, backlog, park};

/// How many tables are checked or created at once.
const PARALLEL_OPENS: usize = 8;
/// The pause between two looks for new tables.
const LIST_PAUSE: Duration = Duration::from_secs(30);
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) type Opened = (Pair, Folder);

/// Opens the first tables, and applies their backlogs meanwhile. Returns `None` after a stop.
pub(crate) async fn start(
    shared: &Arc<Shared>,
    catalog: &mut Catalog,
) -> Result<Option<Vec<Opened>>, Error> {
    let (id, are_open) = (catalog.directory.id().to_owned(), CancellationToken::new());
    // A backlog that fails ends the opening, but not the other backlogs.
    let give_up = shared.stop.child_token();
    let mut backlogs = Vec::new();
    for folder in catalog.known.values() {
        let backlog = backlog::run(shared, &id, folder.clone(), &are_open);
        backlogs.push(async {
            match backlog.await {
                // The table's own task meets this error again.
                Err(error) if park::spares_others(shared, &error) => {
                    shared.context.watcher.warn(&error.to_string());
                    Ok(())
                }
                ended => ended.inspect_err(|_| give_up.cancel()),
            }
        });
    }
    let backlogs = join_all(backlogs).shared();
    let opening = async {
        let opened = give_up.run_until_cancelled(catalog.open_first()).await;
        match &opened {
            Some(Ok(_)) => are_open.cancel(),
            Some(Err(error)) if backlogs.peek().is_none() => {
                let text = format!("ends once its waiting records are applied: {error}");
                shared.context.watcher.warn(&text);
            }
            _ => {}
        }
        opened
    };
    let (applied, opened) = join(backlogs.clone(), opening).await;
    // A backlog may have saved its state over the note of a failure.
    for (name, folder) in &catalog.known {
        if shared.parked.lock().contains_key(name) {
            State::note_failure(folder)?;
        }
    }
    applied.into_iter().collect::<Result<(), _>>()?;
    let opened = opened.transpose()?;
    if opened.is_some() && shared.context.tables.is_empty() {
        let known: Vec<_> = catalog.known.keys().cloned().collect();
        give_up
            .run_until_cancelled(catalog.note_deleted(&known))
            .await;
    }
    Ok(opened.filter(|_| !shared.stop.is_cancelled()))
}

pub(crate) fn takes_new_tables(shared: &Shared) -> bool {
    shared.context.tables.is_empty() && !shared.options.until_caught_up
}

/// Whether the error comes from a table that `--all` does not include, because it was deleted.
pub(crate) async fn has_left(shared: &Shared, name: &str, error: &Error) -> bool {
    if !shared.context.tables.is_empty() || matches!(error, Error::Replaced(_) | Error::Failed(_)) {
        return false;
    }
    let request = json!({ "TableName": name });
    match timeout(
        DESCRIBE_TIMEOUT,
        shared.source.ask::<Value>("DescribeTable", &request),
    )
    .await
    {
        Ok(Ok(answer)) => answer["Table"]["TableStatus"] == "DELETING",
        Ok(Err(error)) => error.is("ResourceNotFoundException"),
        Err(_) => false,
    }
}

async fn is_new_again(shared: &Shared, name: &str, known: &Identities) -> bool {
    shared.context.tables.is_empty()
        && tables::is_new_again(&shared.source, &shared.target, name, known).await == Ok(true)
}

pub(crate) fn warn_deleted(shared: &Shared, name: &str) {
    shared.context.watcher.forget(name);
    shared.context.watcher.warn(&format!(
        "{name}: the table was deleted in {}; its copy stays in the target until you delete it",
        shared.source
    ));
}

/// The tables of the directory, and those of the source.
pub(crate) struct Catalog {
    shared: Arc<Shared>,
    directory: Directory,
    known: BTreeMap<String, Folder>,
    /// The names at the last look.
    listed: BTreeSet<String>,
}

impl Catalog {
    pub(crate) fn new(
        shared: &Arc<Shared>,
        directory: Directory,
        known: BTreeMap<String, Folder>,
    ) -> Self {
        Self {
            shared: Arc::clone(shared),
            directory,
            known,
            listed: BTreeSet::new(),
        }
    }

    /// Returns the tables that neither run nor are parked, and shows new ones as starting until they are deleted.
    async fn list(&mut self) -> Result<Vec<String>, Error> {
        let (shared, watcher) = (&self.shared, &self.shared.context.watcher);
        let mut names = tables::names(&shared.source).await?;
        let listed = names.iter().cloned().collect();
        for name in self.listed.difference(&listed) {
            watcher.forget(name);
        }
        self.listed = listed;
        names.retain(|name| !shared.running.lock().contains_key(name));
        names.retain(|name| !shared.parked.lock().contains_key(name));
        for name in names.iter().filter(|it| !self.known.contains_key(*it)) {
            watcher.progress(name, &Progress::default());
        }
        Ok(names)
    }

    /// Opens the tables that the run begins with. None is copied unless all of them fit.
    async fn open_first(&mut self) -> Result<Vec<Opened>, Error> {
        let shared = Arc::clone(&self.shared);
        let takes_all = shared.context.tables.is_empty();
        let mut new = self.list().await?;
        let mut old = new.clone();
        old.retain(|name| self.known.contains_key(name));
        // It may be another server. Nothing else would show that, or a promotion of the target.
        if takes_all && old.is_empty() && !self.known.is_empty() {
            return Err(self.none_left());
        }
        let mut options = shared.options.clone();
        if let Some(name) = options.repair.iter().find(|it| !new.contains(*it)) {
            return Err(Error::NoTable(format!(
                "--repair names `{name}`, which is none of the tables to copy: check the name"
            )));
        }
        if new.is_empty() && options.until_caught_up {
            return Err(Error::NoTable(format!(
                "{} has no tables: check --from",
                shared.source
            )));
        }
        if takes_all && !options.repair.is_empty() {
            self.check_same_source(&old).await?;
        }
        // A promoted table must end the run before another one is created.
        let mut opened = self.open(old, &options).await?;
        new.retain(|name| !self.known.contains_key(name));
        // A flag that stays in a service's command must not take a table months later.
        if takes_all && options.adopt && self.directory.has_adopted_all() {
            options.adopt = false;
            if !new.is_empty() {
                shared.context.watcher.say(
                    "--all adopts tables only at its first start; to adopt another one, name it",
                );
            }
        }
        // A standby leaves new tables to `discover`, where they hold up no other.
        if !takes_all || self.known.is_empty() || options.until_caught_up || options.adopt {
            if takes_all && !new.is_empty() {
                self.check_not_promoted().await?;
            }
            opened.extend(self.open(new, &options).await?);
        }
        if takes_all && options.adopt && !opened.is_empty() {
            self.directory.note_adopted_all()?;
        }
        Ok(opened)
    }

    /// A table to repair opens from any server. So if the directory has others, one of these known
    /// tables must still be the one that was copied.
    async fn check_same_source(&self, names: &[String]) -> Result<(), Error> {
        let Shared {
            source, options, ..
        } = &*self.shared;
        if self.known.keys().all(|name| options.copies_again(name)) {
            return Ok(());
        }
        for (name, folder) in self.known.iter().filter(|(it, _)| names.contains(it)) {
            let known = State::read(folder)?.identities.source;
            let found = Description::now(source, name).await?;
            if found.is_some_and(|it| it.identity() == known) {
                return Ok(());
            }
        }
        Err(Error::Unfit(format!(
            "no table in {source} is one that {} has copied: check --from, or replace the items of \
             all copies with --copy-again",
            options.state.display()
        )))
    }

    fn none_left(&self) -> Error {
        Error::Unfit(format!(
            "{} has none of the tables that {} follows; check --from, or give --state a new \
             directory",
            self.shared.source,
            self.shared.options.state.display()
        ))
    }

    /// After a promotion, the old primary must not create or take a table in the new one.
    async fn check_not_promoted(&self) -> Result<(), Error> {
        if self.shared.hold_any_lease().await? || self.known.is_empty() {
            Ok(())
        } else {
            Err(self.none_left())
        }
    }

    /// Marks the copies of those of these tables that the source has deleted.
    async fn note_deleted(&self, names: &[String]) {
        for name in names.iter().filter(|it| !self.listed.contains(*it)) {
            self.shared.parked.lock().remove(name);
            let marking = async { self.lease(name).await?.set_deleted().await.ok() };
            let _ = timeout(LAST_TAG_TIMEOUT, marking).await;
            warn_deleted(&self.shared, name);
        }
    }

    /// For a known table that does not run, if its copy is still there.
    async fn lease(&self, name: &str) -> Option<Lease> {
        let known = State::read(self.known.get(name)?).ok()?.identities;
        let pair = tables::open_target(&self.shared.target, name, self.directory.id(), &known);
        Some(pair.await.ok()??.lease)
    }

    /// Shows a table that can't be opened as failed, if it has a copy.
    async fn mark_failed(&self, name: &str) -> Result<(), Error> {
        let Some(folder) = self.known.get(name) else {
            return Ok(());
        };
        let noted = State::note_failure(folder);
        park::mark(&self.shared, folder, self.lease(name).await.as_ref()).await?;
        noted
    }

    /// Forgets a known table that is new again, so that the next call opens it. It loads no
    /// [`Store`], because a backlog may own it.
    async fn open(&mut self, names: Vec<String>, options: &Options) -> Result<Vec<Opened>, Error> {
        let (shared, id) = (&*self.shared, &self.directory.id().to_owned());
        let clock = &shared.context.clock;
        let mut openings = Vec::new();
        for name in names {
            let known = match self.known.get(&name) {
                Some(folder) => Some((folder.clone(), State::read(folder)?.identities)),
                None => None,
            };
            openings.push(async move {
                let (source, target) = (&shared.source, &shared.target);
                let identities = known.as_ref().map(|(_, identities)| identities);
                let pair = tables::open(source, target, &name, id, identities, options).await;
                (name, pair, known)
            });
        }
        let mut openings = stream::iter(openings).buffer_unordered(PARALLEL_OPENS);
        let (mut opened, mut unmatched, mut failed) = (Vec::new(), Vec::new(), Vec::new());
        while let Some((name, pair, known)) = openings.next().await {
            match (pair, known) {
                (Ok(pair), Some((folder, _))) => opened.push((pair, folder)),
                (Ok(pair), None) => {
                    let folder = Store::create(self.directory.add_table()?, &pair, clock)?.folder;
                    self.known.insert(name, folder.clone());
                    opened.push((pair, folder));
                }
                (Err(error @ Error::Replaced(_)), Some((folder, identities)))
                    if is_new_again(shared, &name, &identities).await =>
                {
                    unmatched.push((name, folder, error));
                }
                (Err(error), _) if has_left(shared, &name, &error).await => {
                    shared.context.watcher.forget(&name);
                    self.listed.remove(&name);
                }
                (Err(error), Some(_)) if park::spares_others(shared, &error) => {
                    failed.push((name, error));
                }
                (Err(error), _) => return Err(error),
            }
        }
        // Only another table shows that the source is the same server.
        if let Some((_, error)) = failed.first().filter(|_| opened.is_empty()) {
            return Err(error.clone());
        }
        // Otherwise `discover` tries them again, and warns.
        if !takes_new_tables(shared) {
            for (name, error) in failed {
                park::park(shared, &name, error);
                self.mark_failed(&name).await?;
            }
        }
        let leases = opened
            .iter()
            .map(|(pair, _)| (pair.name.clone(), pair.lease.clone()));
        shared.running.lock().extend(leases);
        for (name, folder, error) in unmatched {
            // Only another table's lease shows that the target was not promoted.
            if shared.running.lock().is_empty() {
                return Err(error);
            }
            folder.remove()?;
            self.known.remove(&name);
        }
        Ok(opened)
    }

    /// Opens the tables that appear later. One that does not fit holds up no other.
    pub(crate) async fn discover(
        mut self,
        found: mpsc::Sender<Opened>,
    ) -> Result<Infallible, Error> {
        let shared = Arc::clone(&self.shared);
        let options = Options {
            adopt: false,
            copy_again: false,
            repair: Vec::new(),
            ..shared.options.clone()
        };
        let mut warned = BTreeMap::new();
        loop {
            let names = self.list().await?;
            let parked: Vec<_> = shared.parked.lock().keys().cloned().collect();
            self.note_deleted(&parked).await;
            warned.retain(|name, _| names.contains(name));
            for name in names {
                if !warned.contains_key(&name) {
                    shared.context.watcher.progress(&name, &Progress::default());
                }
                if let Ok(Some(from)) = Description::now(&shared.source, &name).await
                    && from.table["TableStatus"] == "CREATING"
                {
                    continue;
                }
                self.check_not_promoted().await?;
                match self.open(vec![name.clone()], &options).await {
                    Ok(opened) => {
                        for table in opened {
                            drop(found.send(table).await);
                        }
                    }
                    Err(error @ Error::Failed(_)) => return Err(error),
                    Err(error) if warned.get(&name) == Some(&error) => {}
                    Err(error) => {
                        self.mark_failed(&name).await?;
                        let text =
                            format!("{name} is not copied: {}", park::explain(&name, &error));
                        shared.context.watcher.warn(&text);
                        warned.insert(name, error);
                    }
                }
            }
            sleep(LIST_PAUSE).await;
        }
    }
}
