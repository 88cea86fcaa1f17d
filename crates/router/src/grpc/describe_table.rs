//! `Tables.DescribeTable`.

use api::v1::{DescribeTableRequest, TableDescription};
use api::{Error, convert};
use tokio::time::Instant;

use crate::database::Database;
use crate::tables::describe::{describe, find};
use crate::tables::verify::verify;

pub(crate) async fn describe_table(
    database: &Database,
    request: DescribeTableRequest,
    deadline: Instant,
) -> Result<TableDescription, Error> {
    let name = convert::table_name("name", &request.name)?;
    let (entry, outdated) = find(database, &name, deadline).await?;
    let mut description = describe(database, &entry).await;
    description.outdated = outdated;
    if request.verify {
        verify(database, &entry, &mut description, deadline).await;
    }
    Ok(description)
}
