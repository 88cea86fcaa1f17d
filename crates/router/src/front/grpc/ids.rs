//! Parses ids from requests.

use api::Error;
use model::NodeId;

pub(crate) fn node(field: &str, text: &str) -> Result<NodeId, Error> {
    text.parse().map_err(|_| {
        let shown = text.escape_debug();
        let message = format!(
            "a data node's id, as list-nodes shows it, has 16 hexadecimal digits, `{shown}` has not"
        );
        Error::invalid(field, message)
    })
}
