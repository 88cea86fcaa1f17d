//! DynamoDB's protocol through the same connection, for tables whose items have attributes.

use api::v1;
use bytes::Bytes;

use crate::repetition::kind_of;
use crate::retry::{call, once};
use crate::retry_policy::Failure;
use crate::{Client, Error};

impl Client {
    /// Executes an operation of DynamoDB's protocol, such as `PutItem`. Request and response are
    /// JSON.
    ///
    /// Lambda's calls for triggers work too, such as `GetEventSourceMapping`. The parameters of their
    /// path and query are members of the JSON.
    ///
    /// After a lost answer, it sends the request again only if that [is safe](crate::is_repeatable).
    /// A refusal has its [exception](api::Error::exception), and may have a [cause](api::Error::cause).
    pub async fn dynamodb(&self, operation: &str, request: &str) -> Result<Bytes, Error> {
        let kind = kind_of(operation, request.as_bytes());
        let message = v1::DynamodbRequest {
            operation: operation.to_owned(),
            body: Bytes::copy_from_slice(request.as_bytes()),
        };
        let answered = call(self, kind, self.data_timeout(), |attempt| {
            let request = attempt.request(message.clone());
            async move { attempt.key_value().dynamodb(request).await }
        });
        Ok(answered.await?.answer.body)
    }

    /// Like [`dynamodb`](Self::dynamodb), but sends the request at most once. So no answer hides an
    /// earlier attempt that may still be applied. If a router fails, the next call uses another one.
    pub async fn dynamodb_once(&self, operation: &str, request: Bytes) -> Result<Bytes, Error> {
        let message = v1::DynamodbRequest {
            operation: operation.to_owned(),
            body: request,
        };
        let answer = once(
            self.routers(),
            kind_of(operation, &message.body),
            self.data_timeout(),
            |attempt| {
                let request = attempt.request(message.clone());
                async move {
                    let answer = attempt.key_value().dynamodb(request).await;
                    answer.map_err(|status| Failure::of(&status, &attempt.address.to_string()))
                }
            },
        );
        Ok(answer.await?.into_inner().body)
    }
}
