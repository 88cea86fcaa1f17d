//! Operations on tables and their tags.

use std::borrow::Cow;
use std::sync::Arc;

use ::dynamodb::access::Right;
use ::dynamodb::request::OnTables;
use ::dynamodb::resource_policy::{self, ChangePolicy};
use ::dynamodb::table::{
    self, CreateTable, ListInsights, ListTables, Sizes, UpdateInsights, UpdateTable, Zones, global,
    response_in,
};
use ::dynamodb::tags::{self, Resource};
use ::dynamodb::{Error, Exception, OperationName, Region, constant, expiry, off};
use api::Reason;
use model::{CollectTree as _, Consistency, Features, Table, TableName, TableState};
use tracing::warn;

use super::error::Failure;
use super::{Context, Service};
use crate::core::admin::Admin;
use crate::core::database::call::Call;
use crate::core::database::gate::OpenTable;
use crate::core::directory::{TableEntry, lost};
use crate::core::tables::create::{self, NewTable};
use crate::core::tables::{Wait, settings};
use crate::work::backups::deletion::HELD_BY_BACKUP;
use crate::work::delete_table;

type Change<'a> = &'a (dyn Fn(&mut Table) -> Result<(), Error> + Sync);

fn warn_of_policy(table: &TableName) {
    warn!(%table, "the resource policy is stored, but not enforced");
}

impl Service {
    pub(super) async fn administer(
        &self,
        request: OnTables<'_>,
        context: &Context<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let (call, region) = (context.call, context.region);
        let now = || self.database.now_millis();
        let body = match request {
            OnTables::Create(new) => self.create_table(new, region, call).await?,
            OnTables::Delete(name) => self.delete_table(name, context).await?,
            OnTables::Update(update) => {
                let change = |table: &mut Table| self.update_table(&update, table);
                let changed = self.change(&update.name, &change, &table::not_found, call);
                let (old, table) = changed.await?;
                self.describe(&table, &old.value.features, context).await?
            }
            OnTables::Describe(name) => {
                let it = self.existing(call, &name).await?;
                self.describe(&it, &it.value.features, context).await?
            }
            OnTables::List(list) => {
                let after = list.after.as_ref().map_or("", TableName::as_str);
                let (tables, mut names) = self.visible_tables(call, after, list.limit).await?;
                names.extend(tables.iter().map(|table| table.value.name.clone()));
                names.sort_unstable();
                let has_more = names.len() > list.limit;
                names.truncate(list.limit);
                ListTables::response(names.iter(), names.last().filter(|_| has_more))
            }
            OnTables::UpdateTimeToLive(update) => {
                let change = |table: &mut Table| update.apply(&mut table.features, now());
                let changed = self.change(&update.name, &change, &table::not_found, call);
                changed.await.map(|_| update.response())?
            }
            OnTables::DescribeTimeToLive(name) => {
                expiry::describe(&self.existing(call, &name).await?.value.features)
            }
            OnTables::Tag(tag) => {
                let change = |table: &mut Table| tag.apply(table, now());
                self.change_tags(&tag.resource, &change, context).await?
            }
            OnTables::Untag(untag) => {
                let change = |table: &mut Table| untag.apply(table, now());
                self.change_tags(&untag.resource, &change, context).await?
            }
            OnTables::ListTags(resource, consistency) => {
                let table = self.find_with(call, &resource.table, Right::Read, consistency);
                let table = table.await?.ok_or_else(|| resource.not_found(region))?;
                tags::list(&resource.tags(&table.value, now())?)
            }
            OnTables::ListStreams(list) => return self.list_streams(list, context).await,
            OnTables::DescribeStream(it) => return self.describe_stream(it, context).await,
            OnTables::GetShardIterator(get) => return self.shard_iterator(get, call).await,
            OnTables::GetRecords(get) => return self.records(get, call).await,
            OnTables::DescribeOff(name, index) => {
                let table = self.existing(call, &name).await?;
                off::describe(context.operation, index, &table.value)?
            }
            OnTables::GetResourcePolicy(resource, arn) => {
                let table = self.existing(call, &resource.table).await?;
                if !self.stores_policies() {
                    return Err(resource_policy::not_found(arn).into());
                }
                resource_policy::get(&resource, arn, &table.value, now())?
            }
            OnTables::ChangePolicy(change) => self.change_policy(&change, call).await?,
            OnTables::LegacyGlobalTable(name) => {
                let right = context.operation.right();
                self.database.permit(call, Some(name.as_str()), right)?;
                return Err(off::legacy_global_table(context.operation, &name).into());
            }
            OnTables::ListGlobalTables => constant::LIST_GLOBAL_TABLES.into(),
            OnTables::ListBulkOperations => constant::LIST_BULK_OPERATIONS.into(),
            OnTables::ListInsights(list) => self.list_insights(&list, call).await?,
            OnTables::UpdateInsights(update) => self.update_insights(&update, call).await?,
            OnTables::DescribeLimits => constant::DESCRIBE_LIMITS.into(),
            OnTables::DescribeEndpoints => {
                let address = context
                    .http
                    .map(|(headers, _)| constant::address(headers.all));
                let address = address.as_deref().unwrap_or("localhost");
                // Without a scheme, SDKs use HTTPS.
                let bare = (address.strip_prefix("http://")).filter(|_| context.is_encrypted);
                constant::describe_endpoints(bare.unwrap_or(address))
            }
        };
        Ok(body.into_bytes())
    }

    /// Usually returns when the table and its indexes are available. The response still says that
    /// they are being created, as in DynamoDB. DynamoDB Local says that they are active.
    async fn create_table(
        &self,
        new: CreateTable,
        region: Region<'_>,
        call: Call<'_>,
    ) -> Result<String, Failure> {
        let (name, mut features) = (new.name, new.features);
        let has_policy = resource_policy::has_any(&new.settings);
        if has_policy && !self.stores_policies() {
            return Err(resource_policy::unsupported().into());
        }
        if self.find(call, &name, Right::Admin).await?.is_some() {
            return Err(table::already_exists(&name).into());
        }
        let admin = self.database.admin(call, Some(&name), Right::Admin)?;
        if features.version > 0 {
            self.complete(admin, &mut features, &Features::default(), call)
                .await?;
        }
        let options = self.database.options.dynamodb.as_ref();
        let new = NewTable {
            name: name.clone(),
            shards: new.shards.or(options.and_then(|it| it.default_shards)),
            replicas: options.and_then(|it| it.default_replicas),
            settings: new.settings,
            features,
            id: None,
        };
        let created = create::create(admin, &new, Wait::AMoment, call.deadline);
        let mut created = created.await.map_err(|error| match error.reason {
            Reason::TableAlreadyExists => Failure::from(table::already_exists(&name)),
            _ => error.into(),
        })?;
        if has_policy {
            warn_of_policy(&name);
        }
        if !options.is_some_and(|it| it.is_local) {
            (created.state, created.features) = (TableState::Creating, new.features);
        }
        Ok(response_in(
            OperationName::CreateTable,
            &self.shown(&created),
            &created.features,
            &Sizes::default(),
            region,
            self.database.now_millis(),
        ))
    }

    /// Gives a new stream the age of its shards, and checks that all processes know the features.
    async fn complete(
        &self,
        admin: &Admin,
        features: &mut Features,
        before: &Features,
        call: Call<'_>,
    ) -> Result<(), api::Error> {
        features.close_new_stream_by_age(before, self.database.options.stream_shard_age);
        admin.check_level(features.level(), call.deadline).await
    }

    /// The table as descriptions show it.
    pub(super) fn shown<'a>(&self, table: &'a Table) -> Cow<'a, Table> {
        let options = self.database.options.dynamodb.as_ref();
        if options.is_some_and(|it| it.encrypted_disks) {
            Cow::Owned(table::on_encrypted_disks(table))
        } else {
            Cow::Borrowed(table)
        }
    }

    async fn list_insights(&self, list: &ListInsights, call: Call<'_>) -> Result<String, Failure> {
        if let Some(name) = &list.table {
            let table = self.existing(call, name).await?;
            return Ok(list.response([&table.value]));
        }
        let tables = self.all_tables(call).await?;
        Ok(list.response(tables.iter().map(|it| &it.value)))
    }

    async fn update_insights(
        &self,
        update: &UpdateInsights,
        call: Call<'_>,
    ) -> Result<String, Failure> {
        let (name, options) = (&update.name, self.database.options.dynamodb.as_ref());
        if !options.is_some_and(|it| it.is_local) {
            self.database
                .permit(call, Some(name.as_str()), Right::Admin)?;
            return Err(OperationName::UpdateContributorInsights
                .unsupported()
                .into());
        }
        let change = |table: &mut Table| update.apply(table);
        self.change(name, &change, &table::not_found, call).await?;
        Ok(update.response())
    }

    /// With access keys, a user could take a stored policy for a guard.
    pub(crate) fn stores_policies(&self) -> bool {
        let options = self.database.options.dynamodb.as_ref();
        options.is_some_and(|it| it.is_local) && !self.has_keys()
    }

    async fn change_policy(
        &self,
        policy: &ChangePolicy,
        call: Call<'_>,
    ) -> Result<String, Failure> {
        let name = &policy.resource.table;
        let now_millis = self.database.now_millis();
        let change = |table: &mut Table| policy.apply(table, now_millis);
        let (old, new) = self.change(name, &change, &table::not_found, call).await?;
        if policy.is_put() {
            warn_of_policy(name);
        }
        Ok(policy.response(&old.value, &new.value, now_millis)?)
    }

    fn update_table(&self, update: &UpdateTable, table: &mut Table) -> Result<(), Error> {
        let snapshot = self.database.directory.snapshot();
        let options = self.database.options.dynamodb.as_ref();
        let (members, indexes) = (snapshot.members.values(), table.features.global.iter());
        let indexes = indexes.flat_map(|it| [it.serving, it.building]);
        let zones = Zones {
            members: members.map(|it| (it.id, it.zone.as_deref())).collect_tree(),
            index_tables: indexes
                .filter_map(|id| Some(&snapshot.by_id(id?)?.value))
                .collect(),
            eventual_as_strong: options.is_some_and(|it| it.eventual_as_strong),
        };
        update.check_zones(table, &zones)?;
        update.apply(table, self.database.now_millis())
    }

    /// Usually returns when the table is gone.
    async fn delete_table(
        &self,
        name: TableName,
        context: &Context<'_>,
    ) -> Result<String, Failure> {
        let call = context.call;
        let entry = self.find(call, &name, Right::Admin).await?;
        let entry = entry.ok_or_else(|| table::not_found(&name))?;
        match entry.value.state {
            // That cancels a restore, or removes one that has failed.
            TableState::Creating if entry.value.features.backups.loading.is_some() => {}
            TableState::Creating => return Err(table::being_created(&name).into()),
            TableState::Deleting => return Err(table::being_deleted(&name).into()),
            TableState::Available if entry.value.settings.protected => {
                // The protection may be that of another region.
                global::check_deletion(&entry.value, context.region)?;
                return Err(table::protected().into());
            }
            TableState::Available => {}
        }
        let description = self
            .describe(&entry, &entry.value.features, context)
            .await?;
        let admin = &self.backup_admin(call, Some(&name), Right::Admin)?;
        let client = (call.caller.judged(name.as_str()), context.region);
        let deleted =
            delete_table::delete_judged(admin, &name, client, Wait::AMoment, call.deadline);
        deleted.await.map_err(|error| {
            if error.metadata.contains_key(HELD_BY_BACKUP) {
                Failure::reported_as(Exception::ResourceInUse, error)
            } else {
                error.into()
            }
        })?;
        Ok(description)
    }

    async fn existing(&self, call: Call<'_>, name: &TableName) -> Result<OpenTable, Failure> {
        let table = self.find(call, name, Right::Read).await?;
        Ok(table.ok_or_else(|| table::not_found(name))?)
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
                Err(api::Error::new(Reason::CoordinationUnavailable, outdated).into())
            }
            Ok((table, _)) => Ok(Some(table).filter(|table| !table.value.is_hidden())),
            Err(failure) if failure.is_table_not_found() => Ok(None),
            Err(failure) => Err(failure),
        }
    }

    /// All tables that the caller may see. Fails while one of them is lost.
    pub(super) async fn all_tables(&self, call: Call<'_>) -> Result<Vec<Arc<TableEntry>>, Failure> {
        let (tables, held) = self.visible_tables(call, "", usize::MAX).await?;
        match held.first() {
            Some(name) => Err(lost::held(name).into()),
            None => Ok(tables),
        }
    }

    /// More than `limit` tables after a name if there are so many, and the held names among them.
    /// Hidden tables are left out, and an access key for some tables does not see the others.
    async fn visible_tables(
        &self,
        call: Call<'_>,
        after: &str,
        limit: usize,
    ) -> Result<(Vec<Arc<TableEntry>>, Vec<TableName>), Failure> {
        let mut held = Vec::new();
        let is_visible = |entry: &Arc<TableEntry>| !entry.value.is_hidden();
        let (mut tables, mut after) = (Vec::new(), Some(after.to_owned()));
        while let Some(name) = after.filter(|_| tables.len() <= limit) {
            let page = self
                .database
                .list_tables(call, &name, limit.saturating_add(1))
                .await?;
            tables.extend(page.tables.into_iter().filter(is_visible));
            held.extend(page.held);
            after = page.next.map(String::from);
        }
        Ok((tables, held))
    }

    /// Must come before any answer that a table lacks an index or a stream.
    pub(super) async fn confirm_features(
        &self,
        call: Call<'_>,
        table: &OpenTable,
    ) -> Result<(), Failure> {
        let admin = self.database.admin_of(call, table)?;
        Ok(Box::pin(admin.confirm_features(&table.value, call.deadline)).await?)
    }

    /// The table with the current sizes of itself and its indexes.
    async fn describe(
        &self,
        table: &TableEntry,
        before: &Features,
        context: &Context<'_>,
    ) -> Result<String, Failure> {
        let (operation, call, region) = (context.operation, context.call, context.region);
        let mut sizes = Sizes::default();
        let is_filled = table.value.state == TableState::Creating
            && table.value.features.backups.loading.is_some();
        if table.value.state == TableState::Available || is_filled {
            (sizes.table, sizes.indexes) = self.database.table_sizes(call, &table.value).await?;
        }
        let now_millis = self.database.now_millis();
        Ok(response_in(
            operation,
            &self.shown(&table.value),
            before,
            &sizes,
            region,
            now_millis,
        ))
    }

    async fn change_tags(
        &self,
        resource: &Resource,
        change: Change<'_>,
        context: &Context<'_>,
    ) -> Result<String, Failure> {
        let not_found = |_: &TableName| resource.not_found(context.region);
        let changed = self.change(&resource.table, change, &not_found, context.call);
        changed.await.map(|_| String::new())
    }

    /// Changes the settings or features of a table. Returns the table before and after. Usually its
    /// shards have new features by then.
    async fn change(
        &self,
        name: &TableName,
        change: Change<'_>,
        not_found: &(dyn Fn(&TableName) -> Error + Sync),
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
            if let Err(error) = change(&mut next) {
                if error.exception == Exception::ResourceNotFound {
                    admin.confirm_features(&entry.value, call.deadline).await?;
                }
                return Err(error.into());
            }
            if next == entry.value {
                let unchanged = TableEntry::clone(&entry);
                return Ok((entry, unchanged));
            }
            let has_new_features = next.features != entry.value.features;
            if has_new_features {
                self.complete(admin, &mut next.features, &entry.value.features, call)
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
