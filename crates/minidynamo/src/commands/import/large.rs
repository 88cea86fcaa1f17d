//! Imports plain values that may be too large for DynamoDB's protocol, which also counts their keys.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use client::{Client, Condition};
use model::limits::{MAX_ITEM_BYTES, MAX_PLAIN_ITEM_BYTES, MAX_VALUE_BYTES};
use serde_json::Value;

/// A value up to this size fits into DynamoDB's limit with any key.
const ALWAYS_FITS: usize = MAX_ITEM_BYTES - (MAX_PLAIN_ITEM_BYTES - MAX_VALUE_BYTES);

/// What a put of gRPC writes.
pub(super) struct Plain {
    key: Bytes,
    value: Bytes,
    expires: Option<SystemTime>,
}

impl Plain {
    /// `None` unless the item is a large plain value.
    pub(super) fn if_large(item: &Value) -> Option<Self> {
        let value = item["value"]["B"].as_str();
        let value = value.filter(|text| text.len() / 4 * 3 > ALWAYS_FITS)?;
        let expires = match item.get("expires") {
            Some(expires) => {
                let seconds: u64 = expires["N"].as_str()?.parse().ok()?;
                Some(UNIX_EPOCH.checked_add(Duration::from_secs(seconds))?)
            }
            None => None,
        };
        if item.as_object()?.len() != 2 + usize::from(expires.is_some()) {
            return None;
        }
        Some(Self {
            key: STANDARD.decode(item["key"]["B"].as_str()?).ok()?.into(),
            value: STANDARD.decode(value).ok()?.into(),
            expires,
        })
    }

    pub(super) async fn put(
        &self,
        client: &Client,
        table: &str,
        condition: Condition,
    ) -> Result<u64, client::Error> {
        let key = self.key.clone();
        let value = self.value.clone();
        match self.expires {
            Some(at) => client.put_expiring(table, key, value, condition, at).await,
            None => client.put_if(table, key, value, condition).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_an_item_that_a_put_can_write_completely_is_a_large_plain_value() {
        let value = json!({ "B": STANDARD.encode(vec![0; MAX_VALUE_BYTES]) });
        let key = json!({ "B": "YQ==" });
        for (item, is_large) in [
            (json!({ "key": key, "value": value }), true),
            (
                json!({ "key": key, "value": value, "expires": { "N": "7" } }),
                true,
            ),
            (
                json!({ "key": key, "value": value, "expires": { "S": "7" } }),
                false,
            ),
            (json!({ "key": key, "value": value, "more": key }), false),
            (json!({ "id": key, "value": value }), false),
            (json!({ "key": key, "value": key }), false),
        ] {
            assert_eq!(Plain::if_large(&item).is_some(), is_large);
        }
    }
}
