//! Deprecated operations on quarantined tables. The cluster lists such tables again by itself.
#![allow(deprecated)]

use api::v1;

use crate::retry_policy::Kind;
use crate::{Client, Error};

impl Client {
    /// Lists the tables whose replicas are in quarantine.
    #[deprecated(note = "`status` reports these tables")]
    #[doc(hidden)]
    pub async fn list_quarantined(&self) -> Result<v1::ListQuarantinedResponse, Error> {
        self.admin(Kind::Read, |attempt| {
            let request = attempt.request(v1::ListQuarantinedRequest {});
            async move { attempt.cluster().list_quarantined(request).await }
        })
        .await
    }

    /// Waits until a quarantined table is listed again, and deletes it. `node` must be `None`.
    #[deprecated(note = "use `delete_table` when the table is listed again")]
    #[doc(hidden)]
    pub async fn drop_quarantined(
        &self,
        table_id: &str,
        node: Option<&str>,
    ) -> Result<v1::DropQuarantinedResponse, Error> {
        let message = v1::DropQuarantinedRequest {
            table_id: table_id.to_owned(),
            node: node.unwrap_or_default().to_owned(),
        };
        self.admin(Kind::Once, |attempt| {
            let request = attempt.request(message.clone());
            async move { attempt.cluster().drop_quarantined(request).await }
        })
        .await
    }

    /// Waits until a quarantined table is listed again. Fails if it gets another name than `name`.
    #[deprecated(note = "the cluster lists quarantined tables again by itself")]
    #[doc(hidden)]
    pub async fn keep_quarantined(
        &self,
        table_id: &str,
        name: Option<&str>,
    ) -> Result<v1::TableDescription, Error> {
        let message = v1::KeepQuarantinedRequest {
            table_id: table_id.to_owned(),
            name: name.unwrap_or_default().to_owned(),
        };
        self.admin(Kind::Read, |attempt| {
            let request = attempt.request(message.clone());
            async move { attempt.cluster().keep_quarantined(request).await }
        })
        .await
    }
}
