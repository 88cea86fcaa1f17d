//! DynamoDB's errors and their JSON.

use std::borrow::Cow;

use items::{EncodedItem, UpdateError};
use model::ErrorCause;
use serde::Serialize;
use serde::ser::{SerializeMap, Serializer};

use crate::body::{ItemJson, to_json};
use crate::throttling::{Limit, ThrottlingReason};

/// An error response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}: {message}", exception.type_name().1)]
pub struct Error {
    /// What kind of error it is.
    pub exception: Exception,
    /// The text for people. Some errors have none.
    pub message: String,
    /// A code for clients of gRPC. DynamoDB's protocol has no place for it.
    pub cause: Option<ErrorCause>,
}

/// The types of errors, without the suffix `Exception`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Exception {
    /// The request breaks a rule.
    Validation,
    /// The request's JSON has a wrong type.
    Serialization,
    /// The body is not JSON.
    MalformedJson,
    /// There is no such operation, or this server does not offer it.
    UnknownOperation,
    /// There is no such table.
    ResourceNotFound,
    /// Like `ResourceNotFound`, for backups.
    TableNotFound,
    /// The table exists already, or is being created or deleted.
    ResourceInUse,
    /// There are too many of something.
    LimitExceeded,
    /// The items of a partition key have reached their limit, in a table with local indexes.
    ItemCollectionSizeLimitExceeded,
    /// A stream's iterator is too old.
    ExpiredIterator,
    /// A stream no longer has the requested records.
    TrimmedDataAccess,
    /// The condition did not hold.
    ConditionalCheckFailed {
        /// The item, if the request asked for it.
        item: Option<EncodedItem>,
    },
    /// A transaction is writing the item.
    TransactionConflict,
    /// A transaction had no effect.
    TransactionCanceled(Vec<CancellationReason>),
    /// An attempt with the same token is still running.
    TransactionInProgress,
    /// The token was used for another request.
    IdempotentParameterMismatch,
    /// The server is overloaded or its disks are full.
    Throttling,
    /// A test has asked for one of DynamoDB's ways to throttle.
    Throttled(Limit, Option<Box<ThrottlingReason>>),
    /// The server failed, or the outcome is unknown.
    InternalServer,
    /// There is no access key with this id.
    UnrecognizedClient,
    /// The temporary key has ended.
    ExpiredToken,
    /// The signature is wrong or too old.
    InvalidSignature,
    /// The request is not signed.
    MissingAuthenticationToken,
    /// Parts of the signature are missing.
    IncompleteSignature,
    /// The access key has no right to do this.
    AccessDenied,
    /// An `INSERT` found an item with its key.
    DuplicateItem,
    /// The resource has no policy.
    PolicyNotFound,
    /// There is no such global table of version 2017.11.29.
    GlobalTableNotFound,
    /// There is no such export.
    ExportNotFound,
    /// The token was used for another export.
    ExportConflict,
    /// The table can't be exported at this time.
    InvalidExportTime,
    /// There is no such import.
    ImportNotFound,
    /// The token was used for another import.
    ImportConflict,
    /// There is no such backup.
    BackupNotFound,
    /// The backup is being created or restored.
    BackupInUse,
    /// The target of a restore exists.
    TableAlreadyExists,
    /// Like `ResourceInUse`, for backups.
    TableInUse,
    /// The table has no point-in-time recovery.
    PointInTimeRecoveryUnavailable,
    /// The table can't be restored to this time.
    InvalidRestoreTime,
}

/// Why one action of a transaction was refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CancellationReason {
    /// `None`, `ConditionalCheckFailed`, `TransactionConflict`, `ValidationError`, …
    pub code: &'static str,
    /// The text for people.
    pub message: Option<String>,
    /// The item, if the request asked for it.
    pub item: Option<EncodedItem>,
}

/// The message for a condition that did not hold. Clients look for it.
pub(crate) const CONDITION_FAILED: &str = "The conditional request failed";

/// The message for an item that a transaction is writing.
pub(crate) const CONFLICT: &str = "Transaction is ongoing for the item";

/// The beginning of many messages.
const ONE_ERROR: &str = "1 validation error detected: ";

/// How many bytes of a bad value a message quotes.
pub(crate) const MAX_QUOTED_BYTES: usize = 300;
/// How many bytes of a message are kept, whatever it quotes. The reasons of 100 actions fit.
const MAX_MESSAGE_BYTES: usize = 4096;

/// The text, or only `max_bytes` from its beginning and its end.
pub(crate) fn shortened(text: &str, max_bytes: usize) -> Cow<'_, str> {
    if text.len() <= max_bytes {
        return Cow::Borrowed(text);
    }
    let head = &text[..text.floor_char_boundary(max_bytes / 2)];
    let tail = &text[text.ceil_char_boundary(text.len() - max_bytes / 2)..];
    Cow::Owned(format!("{head}...{tail}"))
}

impl Error {
    /// An error of this type. A very long message loses its middle.
    pub fn new(exception: Exception, message: impl Into<String>) -> Self {
        let mut message: String = message.into();
        if message.len() > MAX_MESSAGE_BYTES {
            message = shortened(&message, MAX_MESSAGE_BYTES).into_owned();
        }
        Self {
            exception,
            message,
            cause: None,
        }
    }

    /// Adds a code that says more than the exception.
    #[must_use]
    pub fn with_cause(mut self, cause: ErrorCause) -> Self {
        self.cause = Some(cause);
        self
    }

    /// The request breaks a rule.
    pub fn validation(message: impl Into<String>) -> Self {
        Self::new(Exception::Validation, message)
    }

    /// A value in the request breaks a rule.
    pub(crate) fn invalid_value(message: &str) -> Self {
        Self::validation(format!(
            "One or more parameter values were invalid: {message}"
        ))
    }

    /// A member of the request is missing, too long, too large or not one of the allowed values.
    pub(crate) fn constraint(member: &str, rule: &str) -> Self {
        Self::validation(format!(
            "{ONE_ERROR}Value at '{member}' failed to satisfy constraint: {rule}"
        ))
    }

    /// PutItem, UpdateItem and DeleteItem begin their validation messages alike, except those about
    /// the type of a value. So does Query for `Select`.
    pub(crate) fn counted(mut self) -> Self {
        let stays = self.message.starts_with(ONE_ERROR)
            || self.message.starts_with("Supplied AttributeValue");
        if self.exception == Exception::Validation && !stays {
            self.message.insert_str(0, ONE_ERROR);
        }
        self
    }

    /// Whether it comes from [`constraint`](Self::constraint).
    pub(crate) fn is_constraint(&self) -> bool {
        let rest = self.message.strip_prefix(ONE_ERROR);
        rest.is_some_and(|rest| rest.starts_with("Value at '"))
    }

    /// A member has the wrong JSON type.
    pub fn serialization(message: impl Into<String>) -> Self {
        Self::new(Exception::Serialization, message)
    }

    /// The body is not a JSON object.
    pub fn malformed_json() -> Self {
        Self::new(Exception::MalformedJson, "The body is not a JSON object")
    }

    /// There is no such access key, or its session token is not valid.
    pub fn unrecognized_client() -> Self {
        let message = "The security token included in the request is invalid.";
        Self::new(Exception::UnrecognizedClient, message)
    }

    /// There is no table with the name that an item operation gave.
    pub fn table_not_found() -> Self {
        Self::new(Exception::ResourceNotFound, "Requested resource not found")
    }

    /// The condition of a write did not hold for this item, which the request asked for.
    pub fn condition_failed(item: Option<EncodedItem>) -> Self {
        Self::new(Exception::ConditionalCheckFailed { item }, CONDITION_FAILED)
    }

    /// A value in a request has too many levels.
    pub(crate) fn too_deep() -> Self {
        Self::validation(format!(
            "{}: Attributes in the item have nested levels beyond supported limit",
            UpdateError::TooDeep
        ))
    }

    /// Rewords an error in the parameters of a statement, whose text for too many levels is shorter.
    pub(crate) fn of_parameter(self) -> Self {
        if self == Self::too_deep() {
            return Self::validation(UpdateError::TooDeep.to_string());
        }
        self
    }

    /// An update can't be applied to the item.
    pub fn update_failed(error: UpdateError) -> Self {
        let exception = match error {
            UpdateError::CollectionTooLarge => Exception::ItemCollectionSizeLimitExceeded,
            _ => Exception::Validation,
        };
        Self::new(exception, error.to_string())
    }

    /// A transaction is writing the item.
    pub fn transaction_conflict() -> Self {
        Self::new(Exception::TransactionConflict, CONFLICT)
    }

    /// A transaction had no effect. There is one reason for each action.
    pub fn transaction_canceled(reasons: Vec<CancellationReason>) -> Self {
        let codes: Vec<_> = reasons.iter().map(|reason| reason.code).collect();
        let message = format!(
            "Transaction cancelled, please refer cancellation reasons for specific reasons [{}]",
            codes.join(", ")
        );
        Self::new(Exception::TransactionCanceled(reasons), message)
    }

    /// The HTTP status.
    pub fn status(&self) -> u16 {
        match self.exception {
            Exception::InternalServer => 500,
            _ => 400,
        }
    }

    /// The HTTP body.
    pub fn body(&self) -> Vec<u8> {
        to_json(&Body(self))
    }
}

impl CancellationReason {
    /// The action could have been executed.
    pub const NONE: Self = Self {
        code: "None",
        message: None,
        item: None,
    };

    /// A reason without an item.
    pub(crate) fn new(code: &'static str, message: String) -> Self {
        Self {
            code,
            message: Some(message),
            item: None,
        }
    }
}

impl Exception {
    /// The type's name, such as `ValidationException`.
    pub fn name(&self) -> &'static str {
        self.type_name().1
    }

    /// The type's namespace and name.
    fn type_name(&self) -> (&'static str, &'static str) {
        const DYNAMODB: &str = "com.amazonaws.dynamodb.v20120810";
        const SERVICE: &str = "com.amazon.coral.service";
        match self {
            Self::Validation => ("com.amazon.coral.validate", "ValidationException"),

            Self::Serialization | Self::MalformedJson => (SERVICE, "SerializationException"),
            Self::UnknownOperation => (SERVICE, "UnknownOperationException"),
            Self::UnrecognizedClient => (SERVICE, "UnrecognizedClientException"),
            Self::ExpiredToken => (SERVICE, "ExpiredTokenException"),
            Self::InvalidSignature => (SERVICE, "InvalidSignatureException"),
            Self::MissingAuthenticationToken => (SERVICE, "MissingAuthenticationTokenException"),
            Self::IncompleteSignature => (SERVICE, "IncompleteSignatureException"),
            Self::AccessDenied => (SERVICE, "AccessDeniedException"),

            Self::ResourceNotFound => (DYNAMODB, "ResourceNotFoundException"),
            Self::TableNotFound => (DYNAMODB, "TableNotFoundException"),
            Self::ResourceInUse => (DYNAMODB, "ResourceInUseException"),
            Self::LimitExceeded => (DYNAMODB, "LimitExceededException"),
            Self::ItemCollectionSizeLimitExceeded => {
                (DYNAMODB, "ItemCollectionSizeLimitExceededException")
            }
            Self::ExpiredIterator => (DYNAMODB, "ExpiredIteratorException"),
            Self::TrimmedDataAccess => (DYNAMODB, "TrimmedDataAccessException"),
            Self::ConditionalCheckFailed { .. } => (DYNAMODB, "ConditionalCheckFailedException"),
            Self::TransactionConflict => (DYNAMODB, "TransactionConflictException"),
            Self::TransactionCanceled(_) => (DYNAMODB, "TransactionCanceledException"),
            Self::TransactionInProgress => (DYNAMODB, "TransactionInProgressException"),
            Self::IdempotentParameterMismatch => (DYNAMODB, "IdempotentParameterMismatchException"),
            Self::DuplicateItem => (DYNAMODB, "DuplicateItemException"),
            Self::GlobalTableNotFound => (DYNAMODB, "GlobalTableNotFoundException"),
            Self::PolicyNotFound => (DYNAMODB, "PolicyNotFoundException"),
            Self::ExportNotFound => (DYNAMODB, "ExportNotFoundException"),
            Self::ExportConflict => (DYNAMODB, "ExportConflictException"),
            Self::InvalidExportTime => (DYNAMODB, "InvalidExportTimeException"),
            Self::ImportNotFound => (DYNAMODB, "ImportNotFoundException"),
            Self::ImportConflict => (DYNAMODB, "ImportConflictException"),
            Self::BackupNotFound => (DYNAMODB, "BackupNotFoundException"),
            Self::BackupInUse => (DYNAMODB, "BackupInUseException"),
            Self::TableAlreadyExists => (DYNAMODB, "TableAlreadyExistsException"),
            Self::TableInUse => (DYNAMODB, "TableInUseException"),
            Self::PointInTimeRecoveryUnavailable => {
                (DYNAMODB, "PointInTimeRecoveryUnavailableException")
            }
            Self::InvalidRestoreTime => (DYNAMODB, "InvalidRestoreTimeException"),
            Self::Throttling => (DYNAMODB, "ThrottlingException"),
            Self::Throttled(limit, _) => (DYNAMODB, limit.name()),
            Self::InternalServer => (DYNAMODB, "InternalServerError"),
        }
    }

    /// Most types have a `message`, some a `Message`.
    fn message_member(&self) -> &'static str {
        match self {
            Self::Serialization
            | Self::TransactionCanceled(_)
            | Self::TransactionInProgress
            | Self::IdempotentParameterMismatch => "Message",
            _ => "message",
        }
    }
}

struct Body<'a>(&'a Error);

impl Serialize for Body<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Error {
            exception, message, ..
        } = self.0;
        let mut map = serializer.serialize_map(None)?;
        let (namespace, name) = exception.type_name();
        map.serialize_entry("__type", &format_args!("{namespace}#{name}"))?;
        if !message.is_empty() {
            map.serialize_entry(exception.message_member(), message)?;
        }
        match exception {
            Exception::ConditionalCheckFailed { item: Some(item) } => {
                map.serialize_entry("Item", &ItemJson(item.clone()))?;
            }
            Exception::TransactionCanceled(reasons) => {
                map.serialize_entry("CancellationReasons", reasons)?;
            }
            Exception::Throttled(limit, Some(reason)) => {
                map.serialize_entry(limit.member(), &[reason])?;
            }
            _ => {}
        }
        map.end()
    }
}

impl Serialize for CancellationReason {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("Code", self.code)?;
        if let Some(message) = &self.message {
            map.serialize_entry("Message", message)?;
        }
        if let Some(item) = &self.item {
            map.serialize_entry("Item", &ItemJson(item.clone()))?;
        }
        map.end()
    }
}

#[cfg(test)]
mod tests;
