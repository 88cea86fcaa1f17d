//! The report of a batch that a trigger has dropped.

use bytes::Bytes;
use dynamodb::stream::sequence_number;
use dynamodb::time::utc;
use serde_json::json;

use crate::{Destination, Failure, Record, Settings, record};

/// Why a batch was dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Condition {
    /// It has failed too often.
    RetryAttemptsExhausted,
    /// Its records are too old.
    RecordAgeExceeded,
}

impl Condition {
    /// Lambda's name for it.
    pub fn name(self) -> &'static str {
        match self {
            Self::RetryAttemptsExhausted => "RetryAttemptsExhausted",
            Self::RecordAgeExceeded => "RecordAgeExceeded",
        }
    }
}

/// A batch that the function will not get again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dropped {
    /// The lane that waits for the report.
    pub lane: usize,
    /// The number of the shard.
    pub shard: u32,
    /// At least one record.
    pub records: Vec<Record>,
    /// Why it was dropped.
    pub condition: Condition,
    /// How many calls have failed, without those that led to bisecting.
    pub calls: u32,
    /// The last failure.
    pub failure: Option<Failure>,
}

impl Dropped {
    /// The JSON for the trigger's destination. Only a bucket gets the records themselves.
    pub fn report(&self, settings: &Settings, shard_id: &str, request_id: &str, now: u64) -> Bytes {
        let (first, last) = (self.records.first(), self.records.last());
        let number = |it: &Record| sequence_number(self.shard, it.position);
        let arrival = |it: &Record| format!("{}Z", utc_seconds(it.millis));
        let mut report = json!({
            "version": "1.0",
            "timestamp": utc(now),
            "requestContext": {
                "requestId": request_id,
                "functionArn": settings.function_arn(),
                "condition": self.condition.name(),
                "approximateInvokeCount": self.calls,
            },
            "DDBStreamBatchInfo": {
                "shardId": shard_id,
                "startSequenceNumber": first.map(number),
                "endSequenceNumber": last.map(number),
                "approximateArrivalOfFirstRecord": first.map(arrival),
                "approximateArrivalOfLastRecord": last.map(arrival),
                "batchSize": self.records.len(),
                "streamArn": settings.stream_arn,
            },
        });
        if let (Condition::RetryAttemptsExhausted, Some(it)) = (self.condition, &self.failure) {
            report["responseContext"] = json!({
                // Lambda answers a time-out with status 200.
                "statusCode": it.status.unwrap_or(200),
                "executedVersion": "$LATEST",
                "functionError": it.function_error,
            });
        }
        if let Some(Destination::Bucket(_)) = settings.destination() {
            report["payload"] = String::from_utf8_lossy(&record::event(&self.records)).into();
        }
        report.to_string().into()
    }
}

/// The key of a report in a bucket. `uuid` is the trigger's, and `request_id` a random one.
pub fn object_key(uuid: &str, shard_id: &str, request_id: &str, now: u64) -> String {
    let time = utc_seconds(now).replace(':', ".");
    let day = time.split('T').next().unwrap_or_default().replace('-', "/");
    format!("aws/lambda/{uuid}/{shard_id}/{day}/{time}-{request_id}")
}

/// A time like `2015-08-30T12:36:00`.
fn utc_seconds(millis: u64) -> String {
    let mut text = utc(millis);
    text.truncate(text.len() - ".000Z".len());
    text
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::Start;

    #[test]
    fn a_report_names_its_records_and_only_a_bucket_gets_them() {
        let record = |position: u64| Record {
            position,
            key_hash: 0,
            millis: position * 1001,
            json: position.to_string().into(),
        };
        let report = |condition, destination: &str| {
            let mut settings = Settings::new("", "f", Start::Latest);
            settings.on_failure = Some(destination.to_owned());
            let failure = Some(Failure {
                status: Some(502),
                function_error: None,
                message: String::new(),
            });
            let dropped = Dropped {
                lane: 0,
                shard: 3,
                records: vec![record(1), record(2)],
                condition,
                calls: 2,
                failure,
            };
            serde_json::from_slice::<Value>(&dropped.report(&settings, "s", "r", 0)).unwrap()
        };
        let failed = report(Condition::RetryAttemptsExhausted, "arn:aws:s3:::bucket");
        assert_eq!(failed["payload"], r#"{"Records":[1,2]}"#);
        assert_eq!(failed["responseContext"]["statusCode"], 502);
        let batch = &failed["DDBStreamBatchInfo"];
        assert_eq!(batch["endSequenceNumber"], sequence_number(3, 2));
        assert_eq!(
            batch["approximateArrivalOfFirstRecord"],
            "1970-01-01T00:00:01Z"
        );
        let old = report(
            Condition::RecordAgeExceeded,
            "arn:aws:lambda:r:1:function:g",
        );
        assert_eq!(
            (old.get("payload"), old.get("responseContext")),
            (None, None)
        );
        assert_eq!(
            object_key("u", "s", "r", 61_500),
            "aws/lambda/u/s/1970/01/01/1970-01-01T00.01.01-r"
        );
    }
}
