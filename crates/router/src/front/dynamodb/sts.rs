//! STS's calls, which give out temporary keys. The crate `dynamodb` decides them.

use std::sync::Arc;

use ::dynamodb::permission::{Circumstances, Denial};
use ::dynamodb::sts::{self, Action, Code, Fault, Form, Session, WebToken};
use api::Reason;
use environment::Connection;

use super::controls::interface;
use super::head::Head;
use super::{Service, lambda, other_services};
use crate::core::access::audit::Outcome;
use crate::core::access::keyring::{Grant, Keys};
use crate::core::visit::{Operation, Visit};

const NO_KEYS: &str = "This server has no access keys, and so no roles. Use any access key in \
                       place of the role, or start the server with --access-keys FILE";

/// Whether a request may be for STS: a form or a query that is signed for STS, or not at all.
pub(super) fn is_addressed(head: &Head<'_>) -> bool {
    let Head { uri, headers, .. } = head;
    let is_form = |kind: &[u8]| kind.starts_with(other_services::FORM.as_bytes());
    let has_action = |query: &str| Action::of(query.as_bytes()).is_some();
    !headers.target.is_present()
        && (is_form(headers.content_type.bytes()) || uri.query().is_some_and(has_action))
        && (!headers.authorization.is_present()
            || other_services::signed_for(headers) == Some("sts"))
        && !interface::is_addressed(head)
        && !lambda::is_addressed(head)
}

/// The parameters in the address and in the body, as one form. Those of a signature are left out.
pub(super) fn parameters(Head { uri, headers, .. }: &Head<'_>, body: &[u8]) -> Vec<u8> {
    let Some(query) = uri.query().filter(|it| Action::of(it.as_bytes()).is_some()) else {
        return body.to_vec();
    };
    // A signature in the address need not cover the body, which could add tags.
    let is_presigned = !headers.authorization.is_present() && query.contains("X-Amz-");
    let (query, body) = (query.split('&'), if is_presigned { &[] } else { body });
    let own = query
        .filter(|it| !it.starts_with("X-Amz-"))
        .map(str::as_bytes);
    own.chain([body]).collect::<Vec<_>>().join(&b'&')
}

impl Service {
    /// Executes a call, and returns the body of the response.
    pub(super) async fn sts(
        &self,
        peer: &Connection,
        (head, body): (&Head<'_>, &[u8]),
        (action, form): (Action, &[u8]),
        request_id: &str,
    ) -> Result<String, Fault> {
        let (keys, caller, requester, session) = match action {
            Action::GetCallerIdentity => {
                let grant = self.signer(peer, head, body)?;
                Form::parse(form)?.end()?;
                let principal = grant.as_ref().map(|it| &it.principal);
                return Ok(sts::caller_identity(principal, request_id));
            }
            Action::AssumeRole => {
                let keys = self.keys()?;
                let grant = self.signer(peer, head, body)?.ok_or_else(no_keys)?;
                let assume = Form::parse(form)?.assume_role()?;
                let (who, at) = ((&grant.key, &grant.principal), self.sts_circumstances(peer));
                let requester = assume.by_key(grant.key.id());
                let session = sts::assume_role(&keys.file, who, assume, &at);
                (keys, Some(grant), requester, session)
            }
            Action::AssumeRoleWithWebIdentity => {
                let keys = self.keys()?;
                let (assume, token) = Form::parse(form)?.assume_role_with_web_identity()?;
                let identity = self.sts_caller(&keys, &token).await.inspect_err(|_| {
                    self.database.turn_away(peer.peer(), action.name(), None);
                })?;
                let (at, requester) = (self.sts_circumstances(peer), assume.by_token(&identity));
                let session = sts::assume_role_with_web_identity(&keys.file, identity, assume, &at);
                (keys, None, requester, session)
            }
        };
        let visit = |grant| {
            let operation = Operation::Sts(action.name());
            Visit::new(&self.database.options, grant, peer.peer(), operation).asked_by(&requester)
        };
        let session: Session = session.inspect_err(|fault| {
            visit(caller.clone()).refuse_with(&Denial {
                message: fault.message.clone(),
                statement: fault.statement.clone(),
            });
        })?;
        let credentials = session.seal(&keys.file, rand::random())?;
        let principal = session.principal(&keys.file);
        let response = sts::assumed(&session, &principal, &credentials, request_id);
        // The audit log gets a line for the key that has asked, and one for the new session.
        let new: Option<Arc<Grant>> = keys.grant_of_role(session.role(), principal);
        for grant in caller.into_iter().chain(new) {
            let visit = visit(Some(grant));
            visit.note_privileged();
            visit.end(Outcome::Ok);
        }
        Ok(response)
    }

    async fn sts_caller(&self, keys: &Keys, token: &str) -> Result<sts::WebIdentity, Fault> {
        let token = WebToken::parse(token)?;
        let issuer = token.issuer(&keys.file)?;
        let fetcher = self.database.options.access.fetcher.clone();
        let public = keys
            .issuers
            .keys(&issuer.url, fetcher, |it| token.is_signed_by(it));
        let public = public.await?;
        let identity = token.verify(issuer, &public, self.database.now_millis() / 1000)?;
        if !issuer.use_azp && token.has_other_party(&identity) {
            keys.issuers.warn_of_party(&issuer.url);
        }
        Ok(identity)
    }

    fn keys(&self) -> Result<Arc<Keys>, Fault> {
        let keyring = self.database.options.access.keyring.as_ref();
        keyring.map(|it| it.current()).ok_or_else(no_keys)
    }

    fn sts_circumstances(&self, peer: &Connection) -> Circumstances {
        Circumstances {
            source: peer.peer().map(|it| it.ip()),
            is_secure: peer.is_encrypted(),
            now_millis: self.database.now_millis(),
        }
    }
}

/// The closest of our reasons, for the metrics.
pub(super) fn reason_of(code: Code) -> Reason {
    match code {
        Code::Validation | Code::PackedPolicyTooLarge => Reason::InvalidRequest,
        Code::AccessDenied => Reason::PermissionDenied,
        Code::Throttling => Reason::Overloaded,
        Code::InvalidIdentityToken
        | Code::ExpiredIdentityToken
        | Code::IdpCommunication
        | Code::ExpiredToken
        | Code::InvalidClientTokenId
        | Code::SignatureDoesNotMatch
        | Code::MissingAuthenticationToken
        | Code::IncompleteSignature => Reason::Unauthenticated,
    }
}

fn no_keys() -> Fault {
    Fault::new(Code::AccessDenied, NO_KEYS)
}
