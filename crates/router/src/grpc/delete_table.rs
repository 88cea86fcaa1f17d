//! `Tables.DeleteTable`.

use api::v1::{DeleteTableRequest, DeleteTableResponse};
use api::{Error, convert};
use tokio::time::Instant;

use crate::database::Database;
use crate::tables::Wait;

pub(crate) async fn delete_table(
    database: &Database,
    request: DeleteTableRequest,
    deadline: Instant,
) -> Result<DeleteTableResponse, Error> {
    let name = convert::table_name("name", &request.name)?;
    database
        .delete_table(&name, Wait::UntilDone, deadline)
        .await?;
    Ok(DeleteTableResponse {})
}
