//! The operations on items. Each compares its request with its tables, and writes its response.

use ::dynamodb::access::Right;
use ::dynamodb::partiql::{BatchExecuteStatement, ExecuteStatement, ExecuteTransaction};
use ::dynamodb::request::OnItems;
use model::Table;

use super::error::Failure;
use super::executor::Executor;
use super::steps::Tables;

type Response = Result<Vec<u8>, Failure>;

/// Most futures are in boxes, so that those of a get and a put stay small.
pub(super) async fn run(
    executor: Executor<'_>,
    request: &OnItems<'_>,
    tables: &Tables,
) -> Response {
    let schema = |name: &_| tables.schema(name);
    Ok(match request {
        OnItems::Get(get) => {
            let table = tables.get(&get.table)?;
            let key = get.key(&table.value.settings.schema)?;
            let item = executor.get((table, &key, get.consistency)).await?;
            executor.encode(|| get.response(item.as_ref())).await
        }
        OnItems::Write(write) => {
            let table = tables.get(&write.table)?;
            let planned = write.write(&table.value.settings.schema)?;
            let result = executor.write(table, &planned, write.wanted).await;
            let (written, cost) = result.map_err(|it| it.map(|error| write.explain(error)))?;
            write.response(written.as_ref(), cost.as_ref())
        }
        OnItems::Replace(it) => Box::pin(executor.replace(tables.get(it.table())?, it)).await?,
        OnItems::Page(read) => {
            let (table, page) = Box::pin(executor.page(tables.get(&read.table)?, read)).await?;
            executor.encode(|| read.response(&table.value, &page)).await
        }
        OnItems::Search(read) => {
            let (search, hits) = Box::pin(executor.search(tables.get(&read.table)?, read)).await?;
            executor.encode(|| read.response(&search, &hits)).await?
        }
        OnItems::BatchGet(batch) => {
            let keys = batch.keys(schema)?;
            let (results, is_reversed) = Box::pin(executor.get_all(tables, &keys)).await?;
            let response = || batch.response_in_order(&results, is_reversed);
            executor.encode(response).await
        }
        OnItems::BatchWrite(batch) => Box::pin(executor.write_all(tables, batch)).await?,
        OnItems::BatchReplace(batch) => Box::pin(executor.replace_all(tables, batch)).await?,
        OnItems::TransactGet(transaction) => {
            let keys = tables.join(transaction.keys(schema)?)?;
            let items = Box::pin(executor.get_atomically(&keys)).await?;
            executor.encode(|| transaction.response(&items)).await?
        }
        OnItems::TransactWrite(transaction) => {
            let (costs, is_repeat) = Box::pin(executor.commit(tables, transaction)).await?;
            transaction.response(&costs, is_repeat)
        }
        OnItems::Statement(it) => Box::pin(statement(executor, it, tables)).await?,
        OnItems::Statements(it) => Box::pin(statements(executor, it, tables)).await?,
        OnItems::Transaction(it) => Box::pin(transaction(executor, it, tables)).await?,
    })
}

async fn statement(
    executor: Executor<'_>,
    execute: &ExecuteStatement<'_>,
    tables: &Tables,
) -> Response {
    let (statement, select) = (&execute.statement, |it: &Table| execute.select(it));
    let (table, in_index) = (tables.get(&statement.table)?, statement.names_index());
    let (table, selection) = executor.plan(table, in_index, select).await?;
    if let Some(empty) = selection {
        let page = executor.select(&table, statement, empty).await?;
        let response = || execute.page_response(&page, &table.value);
        return Ok(executor.encode(response).await?);
    }
    let write = execute.write(&table.value.settings.schema)?;
    let planned = write.write(&table.value.settings.schema)?;
    let result = executor.write(&table, &planned, write.wanted).await;
    let (written, cost) = result.map_err(|failure| failure.map(|it| statement.explain(it)))?;
    Ok(execute.write_response(written.as_ref(), cost.as_ref()))
}

async fn statements(
    executor: Executor<'_>,
    batch: &BatchExecuteStatement,
    tables: &Tables,
) -> Response {
    let plans = batch.statements.iter().map(|statement| {
        let statement = statement.as_ref().map_err(Clone::clone)?;
        let table = tables.get(&statement.table)?;
        Ok((statement, table, batch.plan(statement, &table.value)?))
    });
    let plans: Vec<Result<_, _>> = plans.collect();
    BatchExecuteStatement::refuse_duplicates(plans.iter().flatten().map(|it| (it.0, &it.2)))?;
    let outcomes = executor.run_all(&plans, batch.wanted).await?;
    executor.count_invalid(plans.iter().filter_map(|it| it.as_ref().err()));
    Ok(executor.encode(|| batch.response(&outcomes)).await)
}

async fn transaction(
    executor: Executor<'_>,
    execute: &ExecuteTransaction,
    tables: &Tables,
) -> Response {
    if execute.right() == Right::Read {
        let lookups = execute.lookups(|name| tables.schema(name))?;
        let keys = lookups.iter().map(|it| it.key.clone());
        let keys = tables.join(execute.tables().zip(keys).collect())?;
        let items = executor.get_atomically(&keys).await?;
        let response = || execute.read_response(&lookups, &items);
        return Ok(executor.encode(response).await?);
    }
    let writes = execute.writes(|name| tables.schema(name))?;
    let committed = executor.commit(tables, &writes).await;
    let (costs, repeat) = committed.map_err(|failure| failure.map(|it| execute.explain(it)))?;
    Ok(ExecuteTransaction::write_response(&writes, &costs, repeat))
}
