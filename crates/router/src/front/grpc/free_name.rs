//! `Cluster.FreeName`.

use ::dynamodb::access::Right;
use api::Error;
use api::v1::{FreeNameRequest, FreeNameResponse};

use crate::core::database::Database;
use crate::core::database::call::Call;
use crate::core::tables::held_names;

pub(crate) async fn free_name(
    database: &Database,
    request: FreeNameRequest,
    call: Call<'_>,
) -> Result<FreeNameResponse, Error> {
    let name = api::convert::table_name("name", &request.name)?;
    let admin = database.admin(call, Some(&name), Right::Operator)?;
    let tables = held_names::free(admin, &name, call.deadline).await?;
    Ok(FreeNameResponse {
        table_ids: tables.iter().map(ToString::to_string).collect(),
    })
}
