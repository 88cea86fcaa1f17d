//! A client of DynamoDB's protocol over HTTP. It repeats a request without a response as the SDKs
//! of AWS do: with the same `amz-sdk-invocation-id`, and at the same address.
//!
//! Only the router's process remembers these ids. An SDK that repeats a write after a restart of
//! the router may therefore apply it twice, as with DynamoDB. This client gives up instead.

use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;
use environment::Environment;
use http::header::{CONTENT_TYPE, HOST};
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use serde_json::Value;

use crate::addresses::DYNAMODB_PORT;
use crate::network::{HostId, SimulatedNetwork};
use crate::rng::Rng;

/// The numbers of the attempts at a new request.
pub(super) const FIRST: RangeInclusive<u32> = 1..=4;
/// The numbers of further attempts.
pub(super) const AGAIN: RangeInclusive<u32> = 5..=8;
/// How long a client waits for a response.
const PATIENCE: Duration = Duration::from_secs(2);
/// The pause between two attempts.
const PAUSE: Duration = Duration::from_millis(50);

pub(super) struct Sdk {
    pub(super) router: HostId,
    pub(super) environment: Environment,
    pub(super) network: SimulatedNetwork,
}

/// A write and its identity.
pub(super) struct Request {
    pub(super) operation: &'static str,
    pub(super) body: String,
    pub(super) id: u128,
}

/// Why a write has no result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Failure {
    ConditionFailed,
    /// It was certainly not applied.
    Refused,
    Unknown,
}

type AnyError = Box<dyn std::error::Error + Send + Sync>;

impl Sdk {
    /// Sends a write until there is a response, at most as often as there are numbers in
    /// `attempts`. Sometimes the client does not wait for the response, as if it was lost.
    pub(super) async fn write(
        &self,
        request: &Request,
        attempts: RangeInclusive<u32>,
        rng: &mut Rng,
    ) -> Result<Value, Failure> {
        let process = self.network.process(self.router);
        let mut doubtful = false;
        for attempt in attempts {
            let patience = if rng.chance(0.1) {
                Duration::from_millis(rng.between(1, 20))
            } else {
                PATIENCE
            };
            let sent = self.send(request, attempt, process);
            match tokio::time::timeout(patience, sent).await {
                Ok(Ok(Some((200, response)))) => return Ok(response),
                Ok(Ok(Some((400, error)))) => {
                    let error = error["__type"].as_str().unwrap_or_default();
                    if error.ends_with("#ConditionalCheckFailedException") {
                        return Err(Failure::ConditionFailed);
                    }
                    if !doubtful {
                        return Err(Failure::Refused);
                    }
                }
                Ok(Ok(None)) => break,
                Ok(Ok(Some(_)) | Err(_)) | Err(_) => doubtful = true,
            }
            tokio::time::sleep(PAUSE).await;
        }
        Err(if doubtful {
            Failure::Unknown
        } else {
            Failure::Refused
        })
    }

    /// One attempt: the status and the body of the response. `None` if the router was restarted
    /// since the first attempt. The request is then not sent.
    async fn send(
        &self,
        request: &Request,
        attempt: u32,
        process: u64,
    ) -> Result<Option<(u16, Value)>, AnyError> {
        let address = self.router.at(DYNAMODB_PORT).to_string();
        let socket = self.environment.network.connect(&address).await?;
        if self.network.process(self.router) != process {
            return Ok(None);
        }
        let (mut sender, connection) = http1::handshake(TokioIo::new(socket)).await?;
        tokio::spawn(connection);
        let message = http::Request::post("/")
            .header(HOST, address)
            .header(CONTENT_TYPE, "application/x-amz-json-1.0")
            .header(
                "x-amz-target",
                format!("DynamoDB_20120810.{}", request.operation),
            )
            .header("amz-sdk-invocation-id", format!("{:032x}", request.id))
            .header("amz-sdk-request", format!("attempt={attempt}; max=8"))
            .body(Full::new(Bytes::from(request.body.clone())))?;
        let response = sender.send_request(message).await?;
        let status = response.status().as_u16();
        let body = response.into_body().collect().await?.to_bytes();
        Ok(Some((status, serde_json::from_slice(&body)?)))
    }
}
