//! Temporary keys: three calls of AWS's Security Token Service (STS).
//!
//! A caller proves who it is, with an access key or a web token. If a role's trust policy allows it,
//! the caller gets a [`Session`] of that role. No router stores a session: its token holds all of it.
//!
//! | part | does |
//! |---|---|
//! | `form` | reads a request |
//! | `web_token` | checks a token of OpenID Connect against its issuer's keys |
//! | `key_set` | finds and reads an issuer's keys |
//! | `trust` | decides who may assume a role |
//! | `session` | seals a session into a token, and opens it again |
//! | `xml` | writes the responses |
//!
//! The caller of this module passes in the time and random bytes.

mod form;
mod key_set;
mod session;
#[cfg(test)]
mod tests;
mod trust;
mod web_token;
mod xml;

pub(crate) use form::is_tag_character;
pub use form::{Action, Assume, Form};
pub use key_set::{KUBERNETES_HOSTS, KUBERNETES_KEYS_PATH, KeySet, Location, discovered};
pub use session::{Credentials, Opened, Session};
pub use trust::{assume_role, assume_role_with_web_identity};
pub use web_token::{WebIdentity, WebToken};
pub use xml::{assumed, caller_identity};

use crate::{Error, Exception};

/// The longest body of a request, in bytes.
pub const MAX_BODY_BYTES: usize = 64 << 10;

/// An error response. Its message never has a secret or a token.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}: {message}", code.name())]
pub struct Fault {
    /// What kind of error it is.
    pub code: Code,
    /// The text for people.
    pub message: String,
    /// The Deny that has decided, for the audit log.
    pub statement: Option<String>,
}

/// The types of STS's errors.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Code {
    /// The form breaks a rule.
    Validation,
    /// The caller may not assume the role.
    AccessDenied,
    /// The tags and claims don't fit into a token.
    PackedPolicyTooLarge,
    /// The web token is damaged, forged or foreign.
    InvalidIdentityToken,
    /// The web token has ended.
    ExpiredIdentityToken,
    /// The router has no keys of the issuer.
    IdpCommunication,
    /// The temporary key that has signed the request has ended.
    ExpiredToken,
    /// There is no such access key.
    InvalidClientTokenId,
    /// The signature is wrong or too old.
    SignatureDoesNotMatch,
    /// The request is not signed.
    MissingAuthenticationToken,
    /// Parts of the signature are missing.
    IncompleteSignature,
    /// The server is overloaded.
    Throttling,
}

impl Code {
    /// Its name in a response.
    pub fn name(self) -> &'static str {
        match self {
            Self::Validation => "ValidationError",
            Self::AccessDenied => "AccessDenied",
            Self::PackedPolicyTooLarge => "PackedPolicyTooLarge",
            Self::InvalidIdentityToken => "InvalidIdentityToken",
            Self::ExpiredIdentityToken => "ExpiredTokenException",
            Self::IdpCommunication => "IDPCommunicationError",
            Self::ExpiredToken => "ExpiredToken",
            Self::InvalidClientTokenId => "InvalidClientTokenId",
            Self::SignatureDoesNotMatch => "SignatureDoesNotMatch",
            Self::MissingAuthenticationToken => "MissingAuthenticationToken",
            Self::IncompleteSignature => "IncompleteSignature",
            Self::Throttling => "Throttling",
        }
    }

    /// The HTTP status.
    pub fn status(self) -> u16 {
        match self {
            Self::AccessDenied
            | Self::ExpiredToken
            | Self::InvalidClientTokenId
            | Self::SignatureDoesNotMatch
            | Self::MissingAuthenticationToken => 403,
            _ => 400,
        }
    }
}

impl Fault {
    /// An error of this type.
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
            statement: None,
        }
    }
}

/// STS has its own names for the errors that it shares with DynamoDB.
impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        let code = match error.exception {
            Exception::ExpiredToken => Code::ExpiredToken,
            Exception::UnrecognizedClient => Code::InvalidClientTokenId,
            Exception::InvalidSignature => Code::SignatureDoesNotMatch,
            Exception::MissingAuthenticationToken => Code::MissingAuthenticationToken,
            Exception::IncompleteSignature => Code::IncompleteSignature,
            Exception::AccessDenied => Code::AccessDenied,
            Exception::Throttling => Code::Throttling,
            _ => Code::Validation,
        };
        Self::new(code, error.message)
    }
}
