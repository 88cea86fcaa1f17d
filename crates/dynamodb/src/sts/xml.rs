//! Writes responses, which are XML.

use super::session::{Credentials, Origin, Session};
use super::{Action, Fault};
use crate::access::Principal;
use crate::time;

const NAMESPACE: &str = "https://sts.amazonaws.com/doc/2011-06-15/";

/// The response to either call that assumes a role.
pub fn assumed(
    session: &Session,
    principal: &Principal,
    credentials: &Credentials,
    request_id: &str,
) -> String {
    let key = texts(&[
        ("AccessKeyId", &credentials.id),
        ("SecretAccessKey", &credentials.secret),
        ("SessionToken", &credentials.token),
        ("Expiration", &time::format(session.ends, ["-", ":"], "Z")),
    ]);
    let user = texts(&[
        ("AssumedRoleId", &principal.user_id),
        ("Arn", &principal.arn),
    ]);
    let result = element("Credentials", &key) + &element("AssumedRoleUser", &user);
    let Origin::Web(identity) = &session.origin else {
        return response(Action::AssumeRole, &result, request_id);
    };
    let about = texts(&[
        ("SubjectFromWebIdentityToken", &identity.subject),
        ("Provider", &identity.issuer),
        ("Audience", &identity.audience),
    ]);
    let action = Action::AssumeRoleWithWebIdentity;
    response(action, &(result + &about), request_id)
}

/// The response to `GetCallerIdentity`. `None`: the server has no access keys.
pub fn caller_identity(principal: Option<&Principal>, request_id: &str) -> String {
    let default = policy::Scope::default();
    let account = principal.map_or(&default, |it| &it.scope).account();
    let root = format!("arn:aws:iam::{account}:root");
    let result = texts(&[
        ("UserId", principal.map_or(account, |it| &it.user_id)),
        ("Account", account),
        ("Arn", principal.map_or(&root, |it| &it.arn)),
    ]);
    response(Action::GetCallerIdentity, &result, request_id)
}

impl Fault {
    /// The HTTP body.
    pub fn body(&self, request_id: &str) -> String {
        let error = texts(&[
            ("Type", "Sender"),
            ("Code", self.code.name()),
            ("Message", &self.message),
        ]);
        let content = element("Error", &error) + &texts(&[("RequestId", request_id)]);
        document("ErrorResponse", &content)
    }
}

fn response(action: Action, result: &str, request_id: &str) -> String {
    let name = action.name();
    let metadata = element("ResponseMetadata", &texts(&[("RequestId", request_id)]));
    let content = element(&format!("{name}Result"), result) + &metadata;
    document(&format!("{name}Response"), &content)
}

fn document(name: &str, content: &str) -> String {
    format!("<{name} xmlns=\"{NAMESPACE}\">{content}</{name}>\n")
}

fn element(name: &str, content: &str) -> String {
    format!("<{name}>{content}</{name}>")
}

/// One element for each name, with its text.
fn texts(members: &[(&str, &str)]) -> String {
    let escaped = |(name, text): &(&str, &str)| {
        let is_unwritable = |it: char| it.is_control() || matches!(it, '\u{fffe}' | '\u{ffff}');
        let text = text
            .replace(is_unwritable, "\u{fffd}")
            .replace('&', "&amp;");
        element(name, &text.replace('<', "&lt;").replace('>', "&gt;"))
    };
    members.iter().map(escaped).collect()
}
