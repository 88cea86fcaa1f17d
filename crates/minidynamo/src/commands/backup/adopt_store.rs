//! `backup adopt-store`

use serde_json::json;

use crate::commands::Context;
use crate::failure::Failure;
use crate::output;

pub(super) async fn run(context: &Context) -> Result<(), Failure> {
    context.client.adopt_backup_store().await?;
    if context.json() {
        return output::print(&json!({ "adopted": true }).to_string());
    }
    output::print(
        "the cluster uses this router's backup store: if it lacks the histories, run `minidynamo backup \
         enable` for their tables",
    )
}
