//! Lets `status` show what the backup store has now, without a search for each call.
//!
//! The calls of some seconds share one *look* into the store. A slow look goes on after its call has
//! returned, and serves a later one.

use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use locks::Mutex;
use tokio::time::{Instant, timeout_at};
use watchdog::tasks::spawn_owned;

use super::{BackupAdmin, Error};
use crate::core::background::share;

/// `status` waits this long for a look.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The last look of one kind.
pub(super) struct LastLook<T>(Mutex<Option<Look<T>>>);

#[derive(Clone)]
struct Look<T> {
    began: Instant,
    result: Shared<BoxFuture<'static, Result<T, String>>>,
}

impl<T: Clone + Send + Sync + 'static> LastLook<T> {
    pub(super) fn new() -> Self {
        Self(Mutex::default())
    }

    /// What a recent look has found, or why it has no result. Begins `search` if there is none.
    /// `Ok(None)` if there is no store, or `status` already says that it or ZooKeeper can't be used.
    pub(super) async fn recent<F>(
        &self,
        admin: &BackupAdmin,
        deadline: Instant,
        search: impl FnOnce(BackupAdmin) -> F,
    ) -> Result<Option<T>, String>
    where
        F: Future<Output = Result<T, Error>> + Send + 'static,
    {
        if admin.options.backup_store.is_none()
            || share::store_trouble(admin).is_some()
            || admin.sessions.connected().is_err()
        {
            return Ok(None);
        }
        let look = self.join_or_begin(admin, search);
        let halfway = deadline - deadline.saturating_duration_since(Instant::now()) / 2;
        let until = halfway.min(look.began + TIMEOUT);
        match timeout_at(until, look.result).await {
            Ok(result) => result.map(Some),
            Err(_) => Err("it has not answered yet".to_owned()),
        }
    }

    fn join_or_begin<F>(
        &self,
        admin: &BackupAdmin,
        search: impl FnOnce(BackupAdmin) -> F,
    ) -> Look<T>
    where
        F: Future<Output = Result<T, Error>> + Send + 'static,
    {
        let max_age = admin.options.timing.backups.check_every;
        let mut last = self.0.lock();
        last.take_if(|it| it.result.peek().is_some() && it.began.elapsed() > max_age);
        let begin = || {
            let task = spawn_owned(search(admin.clone()));
            let result = task.map(|ended| match ended {
                Ok(found) => found.map_err(|it| it.to_string()),
                Err(error) => Err(error.to_string()),
            });
            Look {
                began: Instant::now(),
                result: result.boxed().shared(),
            }
        };
        last.get_or_insert_with(begin).clone()
    }
}
