//! `Tables.DeleteTable`.

use ::dynamodb::access::Right;
use api::v1::{DeleteTableRequest, DeleteTableResponse};
use api::{Error, convert};

use crate::database::Database;
use crate::database::call::Call;
use crate::tables::{Wait, delete};

pub(crate) async fn delete_table(
    database: &Database,
    request: DeleteTableRequest,
    call: Call<'_>,
) -> Result<DeleteTableResponse, Error> {
    let name = convert::table_name("name", &request.name)?;
    let admin = database.admin(call, Some(&name), Right::Admin)?;
    delete::delete(admin, &name, Wait::UntilDone, call.deadline).await?;
    Ok(DeleteTableResponse {})
}
