//! Operations on tables and their tags.

use std::sync::Arc;

use ::dynamodb::access::{AccessKey, Right};
use ::dynamodb::expiry::{self, UpdateTimeToLive};
use ::dynamodb::json::Json;
use ::dynamodb::table::{self, CreateTable, ListTables, Sizes, UpdateTable, response_in};
use ::dynamodb::tags::{self, TagResource, UntagResource};
use ::dynamodb::{Error, Exception, OperationName, Region, constant};
use model::{Consistency, Features, Level, Table, TableName, TableState};
use tokio::time::Instant;

use super::error::translate;
use super::{Caller, Service, patiently};
use crate::directory::TableEntry;
use crate::tables::Wait;
use crate::tables::create::NewTable;

impl Service {
    pub(super) async fn administer(
        &self,
        operation: OperationName,
        request: &Json<'_>,
        caller: &Caller<'_>,
        deadline: Instant,
    ) -> Result<Vec<u8>, Error> {
        let (key, region) = (caller.key, caller.region);
        let body = match operation {
            OperationName::CreateTable => self.create_table(request, region, deadline).await?,
            OperationName::DeleteTable => self.delete_table(request, region, deadline).await?,
            OperationName::UpdateTable => {
                let update = UpdateTable::parse(request)?;
                let change = |table: &mut Table| update.apply(table, self.database.now_millis());
                let changed = self.change(&update.name, change, table::not_found, deadline);
                let (before, table) = changed.await?;
                self.describe(operation, &table, &before.value.features, region, deadline)
                    .await
            }
            OperationName::UpdateTimeToLive => {
                let update = UpdateTimeToLive::parse(request)?;
                let change = |table: &mut Table| {
                    update.apply(&mut table.features, self.database.now_millis())
                };
                self.change(&update.name, change, table::not_found, deadline)
                    .await?;
                update.response()
            }
            OperationName::ListTables => {
                let list = ListTables::parse(request)?;
                let after = list.after.as_ref().map_or("", TableName::as_str);
                let (tables, has_more) = self
                    .visible_tables(after, list.limit, key, deadline)
                    .await?;
                let mut names = tables.iter().map(|table| &table.value.name);
                ListTables::response(names.clone(), names.next_back().filter(|_| has_more))
            }
            OperationName::TagResource => {
                let tag = TagResource::parse(request)?;
                let change = |table: &mut Table| tag.apply(&mut table.settings);
                let not_found = |name: &TableName| tags::resource_not_found_in(name, region);
                self.change(&tag.table, change, not_found, deadline).await?;
                String::new()
            }
            OperationName::UntagResource => {
                let untag = UntagResource::parse(request)?;
                let change = |table: &mut Table| {
                    untag.apply(&mut table.settings);
                    Ok(())
                };
                let not_found = |name: &TableName| tags::resource_not_found_in(name, region);
                self.change(&untag.table, change, not_found, deadline)
                    .await?;
                String::new()
            }
            OperationName::ListTagsOfResource => {
                let name = tags::resource(request)?;
                let table = self.find(&name, deadline).await?;
                let table = table.ok_or_else(|| tags::resource_not_found_in(&name, region))?;
                tags::list(&table.value.settings)
            }
            OperationName::DescribeContinuousBackups => {
                let name = table::name(request)?;
                let table = self.find(&name, deadline).await?;
                table.ok_or_else(|| table::not_found_for_backups(&name))?;
                constant::DESCRIBE_CONTINUOUS_BACKUPS.to_owned()
            }
            _ => {
                let name = table::name(request)?;
                let table = self.find(&name, deadline).await?;
                let table = table.ok_or_else(|| table::not_found(&name))?;
                if operation == OperationName::DescribeTimeToLive {
                    expiry::describe(&table.value.features)
                } else {
                    self.describe(operation, &table, &table.value.features, region, deadline)
                        .await
                }
            }
        };
        Ok(body.into_bytes())
    }

    /// Usually returns when the table and its indexes are available. The response still says that
    /// they are being created, as in DynamoDB. DynamoDB Local says that they are active.
    async fn create_table(
        &self,
        request: &Json<'_>,
        region: Region<'_>,
        deadline: Instant,
    ) -> Result<String, Error> {
        let CreateTable {
            name,
            settings,
            features,
            shards,
        } = CreateTable::parse(request, self.database.now_millis())?;
        if self.find(&name, deadline).await?.is_some() {
            return Err(table::already_exists(&name));
        }
        if features.version > 0 {
            self.check_level(deadline).await?;
        }
        let options = self.database.options.dynamodb.as_ref();
        let new = NewTable {
            name: name.clone(),
            shards: shards.or(options.and_then(|it| it.default_shards)),
            replicas: options.and_then(|it| it.default_replicas),
            settings,
            features,
            id: None,
        };
        let created = self.database.create_table(&new, Wait::AMoment, deadline);
        let mut created = created.await.map_err(|error| match translate(error) {
            error if error.exception == Exception::ResourceInUse => table::already_exists(&name),
            error => error,
        })?;
        if !options.is_some_and(|it| it.is_local) {
            (created.state, created.features) = (TableState::Creating, new.features);
        }
        Ok(response_in(
            OperationName::CreateTable,
            &created,
            &created.features,
            &Sizes::default(),
            region,
            self.database.now_millis(),
        ))
    }

    /// Usually returns when the table is gone.
    async fn delete_table(
        &self,
        request: &Json<'_>,
        region: Region<'_>,
        deadline: Instant,
    ) -> Result<String, Error> {
        let name = table::name(request)?;
        let entry = self.find(&name, deadline).await?;
        let entry = entry.ok_or_else(|| table::not_found(&name))?;
        match entry.value.state {
            TableState::Creating => return Err(table::being_created(&name)),
            TableState::Deleting => return Err(table::being_deleted(&name)),
            TableState::Available if entry.value.settings.protected => {
                return Err(table::protected());
            }
            TableState::Available => {}
        }
        let description = self
            .describe(
                OperationName::DeleteTable,
                &entry,
                &entry.value.features,
                region,
                deadline,
            )
            .await;
        let begun = self.database.delete_table(&name, Wait::AMoment, deadline);
        begun.await.map_err(translate)?;
        Ok(description)
    }

    pub(super) async fn find(
        &self,
        name: &TableName,
        deadline: Instant,
    ) -> Result<Option<Arc<TableEntry>>, Error> {
        match self.database.find_table(name, deadline).await {
            Ok((entry, _)) => Ok(Some(entry).filter(|entry| !entry.value.is_index())),
            Err(error) => match translate(error) {
                error if error == Error::table_not_found() => Ok(None),
                error => Err(error),
            },
        }
    }

    /// Up to `limit` tables after a name, and whether there are more. Index tables are left out,
    /// and an access key for some tables does not see the others.
    pub(super) async fn visible_tables(
        &self,
        after: &str,
        limit: usize,
        key: Option<&AccessKey>,
        deadline: Instant,
    ) -> Result<(Vec<Arc<TableEntry>>, bool), Error> {
        let is_visible = |entry: &Arc<TableEntry>| {
            let name = Some(entry.value.name.as_str());
            !entry.value.is_index() && key.is_none_or(|key| key.allows(Right::Read, name))
        };
        let (mut tables, mut after) = (Vec::new(), Some(after.to_owned()));
        while let Some(name) = after.filter(|_| tables.len() <= limit) {
            let page = self
                .database
                .list_tables(&name, limit.saturating_add(1), deadline);
            let page = page.await.map_err(translate)?;
            tables.extend(page.tables.into_iter().filter(is_visible));
            after = page.next.map(String::from);
        }
        let has_more = tables.len() > limit;
        tables.truncate(limit);
        Ok((tables, has_more))
    }

    /// The table with the current sizes of itself and its indexes.
    async fn describe(
        &self,
        operation: OperationName,
        table: &TableEntry,
        before: &Features,
        region: Region<'_>,
        deadline: Instant,
    ) -> String {
        let mut sizes = Sizes::default();
        if table.value.state == TableState::Available {
            (sizes.table, sizes.indexes) = self.database.table_sizes(&table.value, deadline).await;
        }
        response_in(
            operation,
            &table.value,
            before,
            &sizes,
            region,
            self.database.now_millis(),
        )
    }

    async fn check_level(&self, deadline: Instant) -> Result<(), Error> {
        let checked = self.database.check_level(Level::FEATURES, deadline).await;
        checked.map_err(translate)
    }

    /// A new version of the features must not replace one that ZooKeeper has lost. The controller
    /// gets that back from the shards.
    async fn check_not_lost(&self, table: &Table, deadline: Instant) -> Result<(), Error> {
        let shard = table.shards.first().map_or(0, |shard| shard.number);
        let read = || {
            self.database
                .progress(table, shard, Consistency::Eventual, deadline)
        };
        let (known, _) = patiently(deadline, read).await.map_err(translate)?;
        if known.version > table.features.version {
            let message = "The table's indexes, stream or expiry are changing: try again";
            return Err(Error::new(Exception::InternalServer, message));
        }
        Ok(())
    }

    /// Changes the settings or features of a table. Returns the table before and after. Usually its
    /// shards have new features by then.
    async fn change(
        &self,
        name: &TableName,
        change: impl Fn(&mut Table) -> Result<(), Error>,
        not_found: impl Fn(&TableName) -> Error,
        deadline: Instant,
    ) -> Result<(Arc<TableEntry>, Arc<TableEntry>), Error> {
        loop {
            let entry = self.find(name, deadline).await?;
            let entry = entry.ok_or_else(|| not_found(name))?;
            match entry.value.state {
                TableState::Available => {}
                TableState::Creating => return Err(table::being_created(name)),
                TableState::Deleting => return Err(table::being_deleted(name)),
            }
            let mut next = entry.value.clone();
            change(&mut next)?;
            if next == entry.value {
                return Ok((Arc::clone(&entry), entry));
            }
            let has_new_features = next.features != entry.value.features;
            if has_new_features {
                self.check_level(deadline).await?;
                self.check_not_lost(&entry.value, deadline).await?;
            }
            let changed = self.database.update_table(&entry, next, deadline);
            // `None`: another request has changed the table meanwhile.
            if let Some(changed) = changed.await.map_err(translate)? {
                if has_new_features {
                    self.database.await_features(&changed, deadline).await;
                }
                return Ok((entry, Arc::new(changed)));
            }
        }
    }
}
