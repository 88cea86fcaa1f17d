//! A trigger as Lambda's calls describe it.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::Settings;
use crate::request::PARTIAL_FAILURES;

/// How a trigger's last call ended.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LastResult {
    /// There was no call.
    #[default]
    NoRecords,
    /// It succeeded.
    Ok,
    /// It failed.
    Failed,
}

/// All that an answer says about a trigger.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mapping {
    /// The trigger's id.
    pub uuid: String,
    /// Its settings.
    pub settings: Settings,
    /// When a client last changed them.
    pub modified_millis: u64,
    /// Whether this is the answer to its deletion.
    pub is_deleted: bool,
    /// How its last call ended.
    pub last_result: LastResult,
    /// Whether an error holds it up now, if known.
    pub is_failing: Option<bool>,
    /// The age of its oldest undelivered record, if known.
    pub lag_seconds: Option<u64>,
    /// Its last error.
    pub last_error: Option<String>,
    /// How many batches it has dropped, if known.
    pub dropped_batches: Option<u64>,
}

impl Mapping {
    /// Lambda's `EventSourceMappingConfiguration`, with four members of our own.
    pub fn answer(&self) -> Value {
        let settings = &self.settings;
        let state = match (self.is_deleted, settings.enabled) {
            (true, _) => "Deleting",
            (false, true) => "Enabled",
            (false, false) => "Disabled",
        };
        let result = match self.last_result {
            LastResult::NoRecords => "No records processed",
            LastResult::Ok => "OK",
            LastResult::Failed => "PROBLEM: Function call failed",
        };
        let patterns = settings.filters.patterns().iter();
        let filters: Vec<_> = patterns.map(|it| json!({"Pattern": it})).collect();
        let on_failure = settings.on_failure.as_ref();
        let on_failure = on_failure.map_or_else(|| json!({}), |it| json!({"Destination": it}));
        let response_type = settings.partial_failures.then_some(PARTIAL_FAILURES);
        let mut answer = json!({
            "UUID": self.uuid,
            "EventSourceMappingArn": settings.lambda_arn("event-source-mapping", &self.uuid),
            "EventSourceArn": settings.stream_arn,
            "FunctionArn": settings.function_arn(),
            "StartingPosition": settings.start,
            "BatchSize": settings.batch_size,
            "MaximumBatchingWindowInSeconds": settings.window_seconds,
            "ParallelizationFactor": settings.parallelization,
            "MaximumRetryAttempts": settings.max_retries.map_or(-1, i64::from),
            "MaximumRecordAgeInSeconds": settings.max_age_seconds.map_or(-1, i64::from),
            "BisectBatchOnFunctionError": settings.bisect,
            "FunctionResponseTypes": response_type.as_slice(),
            "FilterCriteria": (!filters.is_empty()).then(|| json!({"Filters": filters})),
            "DestinationConfig": {"OnFailure": on_failure},
            "TumblingWindowInSeconds": 0,
            "State": state,
            "StateTransitionReason": "User action",
            "LastModified": self.modified_millis as f64 / 1000.0,
            "LastProcessingResult": result,
            "Failing": self.is_failing,
            "LagSeconds": self.lag_seconds,
            "LastError": self.last_error,
            "DroppedBatches": self.dropped_batches,
        });
        if let Some(members) = answer.as_object_mut() {
            members.retain(|_, value| !value.is_null());
        }
        answer
    }
}
