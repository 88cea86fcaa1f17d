//! Operations on tables and their tags.

use std::sync::Arc;

use ::dynamodb::access::Right;
use ::dynamodb::expiry::{self, UpdateTimeToLive};
use ::dynamodb::json::Json;
use ::dynamodb::table::{self, CreateTable, ListTables, Sizes, UpdateTable, response_in};
use ::dynamodb::tags::{self, Resource, TagResource, Tags, UntagResource};
use ::dynamodb::{Error, Exception, OperationName, Region};
use api::Reason;
use model::{Consistency, Features, Table, TableName, TableState};

use super::error::Failure;
use super::{Context, Service};
use crate::core::access::clearance::check_indexes;
use crate::core::database::call::Call;
use crate::core::database::gate::OpenTable;
use crate::core::directory::{TableEntry, unavailable};
use crate::core::tables::create::{self, NewTable};
use crate::core::tables::{Wait, settings};
use crate::work::backups::deletion::HELD_BY_BACKUP;
use crate::work::delete_table;

impl Service {
    pub(super) async fn administer(
        &self,
        operation: OperationName,
        request: &Json<'_>,
        context: &Context<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let (call, region) = (context.call, context.region);
        let body = match operation {
            OperationName::CreateTable => self.create_table(request, region, call).await?,
            OperationName::DeleteTable => self.delete_table(request, region, call).await?,
            OperationName::UpdateTable => {
                let update = if self.takes_replicas() {
                    UpdateTable::parse_for_local(request, region)?
                } else {
                    UpdateTable::parse(request)?
                };
                let change = |table: &mut Table| update.apply(table, self.database.now_millis());
                let changed = self.change(&update.name, change, table::not_found, call);
                let (before, table) = changed.await?;
                self.describe(operation, &table, &before.value.features, region, call)
                    .await?
            }
            OperationName::UpdateTimeToLive => {
                let update = UpdateTimeToLive::parse(request)?;
                let change = |table: &mut Table| {
                    update.apply(&mut table.features, self.database.now_millis())
                };
                self.change(&update.name, change, table::not_found, call)
                    .await?;
                update.response()
            }
            OperationName::ListTables => {
                let list = ListTables::parse(request)?;
                let after = list.after.as_ref().map_or("", TableName::as_str);
                let (tables, has_more) = self.visible_tables(call, after, list.limit).await?;
                let mut names = tables.iter().map(|table| &table.value.name);
                ListTables::response(names.clone(), names.next_back().filter(|_| has_more))
            }
            OperationName::TagResource => {
                let tag = TagResource::parse(request)?;
                self.change_tags(&tag.resource, |tags| tag.apply(tags), context)
                    .await?;
                String::new()
            }
            OperationName::UntagResource => {
                let untag = UntagResource::parse(request)?;
                let change = |tags: &mut Tags| {
                    untag.apply(tags);
                    Ok(())
                };
                self.change_tags(&untag.resource, change, context).await?;
                String::new()
            }
            OperationName::ListTagsOfResource => {
                let resource = Resource::parse(request)?;
                let consistency = tags::consistency(request)?;
                let table = self
                    .find_with(call, &resource.table, Right::Read, consistency)
                    .await?;
                let table = table.ok_or_else(|| resource.not_found(region))?;
                tags::list(&resource.tags(&table.value, self.database.now_millis())?)
            }
            _ => {
                let name = table::name(request)?;
                let table = self.find(call, &name, Right::Read).await?;
                let table = table.ok_or_else(|| table::not_found(&name))?;
                if operation == OperationName::DescribeTimeToLive {
                    expiry::describe(&table.value.features)
                } else {
                    self.describe(operation, &table, &table.value.features, region, call)
                        .await?
                }
            }
        };
        Ok(body.into_bytes())
    }

    /// Only `local` takes replicas in other regions, and describes tables as encrypted.
    fn takes_replicas(&self) -> bool {
        let options = self.database.options.dynamodb.as_ref();
        options.is_some_and(|it| it.is_local)
    }

    /// Usually returns when the table and its indexes are available. The response still says that
    /// they are being created, as in DynamoDB. DynamoDB Local says that they are active.
    async fn create_table(
        &self,
        request: &Json<'_>,
        region: Region<'_>,
        call: Call<'_>,
    ) -> Result<String, Failure> {
        let CreateTable {
            name,
            settings,
            features,
            shards,
        } = if self.takes_replicas() {
            CreateTable::parse_for_local(request, self.database.now_millis(), region)?
        } else {
            CreateTable::parse(request, self.database.now_millis())?
        };
        if self.find(call, &name, Right::Admin).await?.is_some() {
            return Err(table::already_exists(&name).into());
        }
        let admin = self.database.admin(call, Some(&name), Right::Admin)?;
        if features.version > 0 {
            admin.check_level(features.level(), call.deadline).await?;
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
        let created = create::create(admin, &new, Wait::AMoment, call.deadline);
        let mut created = created.await.map_err(|error| match error.reason {
            Reason::TableAlreadyExists => Failure::from(table::already_exists(&name)),
            _ => error.into(),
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
        call: Call<'_>,
    ) -> Result<String, Failure> {
        let name = table::name(request)?;
        let entry = self.find(call, &name, Right::Admin).await?;
        let entry = entry.ok_or_else(|| table::not_found(&name))?;
        match entry.value.state {
            // That cancels a restore, or removes one that has failed.
            TableState::Creating if entry.value.features.backups.loading.is_some() => {}
            TableState::Creating => return Err(table::being_created(&name).into()),
            TableState::Deleting => return Err(table::being_deleted(&name).into()),
            TableState::Available if entry.value.settings.protected => {
                return Err(table::protected().into());
            }
            TableState::Available => {}
        }
        let description = self
            .describe(
                OperationName::DeleteTable,
                &entry,
                &entry.value.features,
                region,
                call,
            )
            .await?;
        let admin = self.database.admin(call, Some(&name), Right::Admin)?;
        let judged = call.caller.judged(name.as_str());
        let deleted =
            delete_table::delete_judged(admin, &name, judged, Wait::AMoment, call.deadline);
        deleted.await.map_err(|error| {
            if error.metadata.contains_key(HELD_BY_BACKUP) {
                Failure::reported_as(Exception::ResourceInUse, error)
            } else {
                error.into()
            }
        })?;
        Ok(description)
    }

    /// The latest record of a table, for a request that does not fit the indexes of this one.
    pub(super) async fn latest(
        &self,
        call: Call<'_>,
        known: OpenTable,
    ) -> Result<OpenTable, Failure> {
        let name = &known.value.name;
        let Some(latest) = self.find(call, name, Right::Read).await? else {
            return Ok(known);
        };
        if call.caller.has_policies() {
            check_indexes(name.as_str(), &known.value.features, &latest.value.features)?;
        }
        Ok(latest)
    }

    /// Opens a table in any state, with its latest record. `None` if there is no such table.
    pub(super) async fn find(
        &self,
        call: Call<'_>,
        name: &TableName,
        right: Right,
    ) -> Result<Option<OpenTable>, Failure> {
        self.find_with(call, name, right, Consistency::Eventual)
            .await
    }

    /// The same. Without ZooKeeper, an eventual read uses the router's copy, and a strong one fails.
    pub(super) async fn find_with(
        &self,
        call: Call<'_>,
        name: &TableName,
        right: Right,
        consistency: Consistency,
    ) -> Result<Option<OpenTable>, Failure> {
        let found = self.database.open_latest(call, name, right).await;
        match found.map_err(Failure::from) {
            Ok((_, outdated)) if consistency == Consistency::Strong && !outdated.is_empty() => {
                Err(unavailable(outdated).into())
            }
            Ok((table, _)) => Ok(Some(table).filter(|table| !table.value.is_hidden())),
            Err(failure) if failure.is_table_not_found() => Ok(None),
            Err(failure) => Err(failure),
        }
    }

    /// Up to `limit` tables after a name, and whether there are more. Hidden tables are left out,
    /// and an access key for some tables does not see the others.
    pub(super) async fn visible_tables(
        &self,
        call: Call<'_>,
        after: &str,
        limit: usize,
    ) -> Result<(Vec<Arc<TableEntry>>, bool), Failure> {
        let is_visible = |entry: &Arc<TableEntry>| !entry.value.is_hidden();
        let (mut tables, mut after) = (Vec::new(), Some(after.to_owned()));
        while let Some(name) = after.filter(|_| tables.len() <= limit) {
            let page = self
                .database
                .list_tables(call, &name, limit.saturating_add(1))
                .await?;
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
        call: Call<'_>,
    ) -> Result<String, Failure> {
        let mut sizes = Sizes::default();
        let is_filled = table.value.state == TableState::Creating
            && table.value.features.backups.loading.is_some();
        if table.value.state == TableState::Available || is_filled {
            (sizes.table, sizes.indexes) = self.database.table_sizes(call, &table.value).await?;
        }
        let now_millis = self.database.now_millis();
        Ok(response_in(
            operation,
            &table.value,
            before,
            &sizes,
            region,
            now_millis,
        ))
    }

    async fn change_tags(
        &self,
        resource: &Resource,
        change: impl Fn(&mut Tags) -> Result<(), Error>,
        context: &Context<'_>,
    ) -> Result<(), Failure> {
        let now_millis = self.database.now_millis();
        let change = |table: &mut Table| resource.change(table, now_millis, &change);
        let not_found = |_: &TableName| resource.not_found(context.region);
        let changed = self.change(&resource.table, change, not_found, context.call);
        changed.await.map(drop)
    }

    /// Changes the settings or features of a table. Returns the table before and after. Usually its
    /// shards have new features by then.
    async fn change(
        &self,
        name: &TableName,
        change: impl Fn(&mut Table) -> Result<(), Error>,
        not_found: impl Fn(&TableName) -> Error,
        call: Call<'_>,
    ) -> Result<(OpenTable, TableEntry), Failure> {
        let admin = self.database.admin(call, Some(name), Right::Admin)?;
        loop {
            // An old copy could make a change seem unnecessary.
            let entry = self
                .find_with(call, name, Right::Admin, Consistency::Strong)
                .await?;
            let entry = entry.ok_or_else(|| not_found(name))?;
            match entry.value.state {
                TableState::Available => {}
                TableState::Creating => return Err(table::being_created(name).into()),
                TableState::Deleting => return Err(table::being_deleted(name).into()),
            }
            let mut next = entry.value.clone();
            change(&mut next)?;
            if next == entry.value {
                let unchanged = TableEntry::clone(&entry);
                return Ok((entry, unchanged));
            }
            let has_new_features = next.features != entry.value.features;
            if has_new_features {
                admin
                    .check_level(next.features.level(), call.deadline)
                    .await?;
                if admin.has_lost_features(&entry.value, call.deadline).await? {
                    let message = "The table's indexes, stream or expiry are changing: try again";
                    return Err(Error::new(Exception::InternalServer, message).into());
                }
            }
            let changed = settings::change(admin, &entry, next, call.deadline);
            // `None`: another request has changed the table meanwhile.
            if let Some(changed) = changed.await? {
                if has_new_features {
                    settings::await_features(admin, &changed, call.deadline).await;
                }
                return Ok((entry, changed));
            }
        }
    }
}
