//! Decides who may assume a role. A refusal does not show whether the role exists.

use policy::{Context, Decision, Request, Who};

use super::form::Assume;
use super::session::{Evidence, Origin, Session, fingerprint};
use super::web_token::{WebIdentity, invalid};
use super::{Code, Fault};
use crate::access::{AccessKey, AccessKeys, Principal, Role};
use crate::permission::Circumstances;
use crate::time;

const TAG_SESSION: &str = "sts:TagSession";

/// The session of an access key, if the role trusts the key.
///
/// A trust policy that names the key suffices. One that names only the account leaves the decision to
/// the key's own policies. A Deny in either wins.
pub fn assume_role(
    keys: &AccessKeys,
    (key, principal): (&AccessKey, &Principal),
    assume: Assume,
    circumstances: &Circumstances,
) -> Result<Session, Fault> {
    let refusal = |action: &str, reason: &str| {
        let (user, arn) = (&principal.arn, assume.arn());
        format!("User: {user} is not authorized to perform: {action} on resource: {arn}{reason}")
    };
    let denied = |reason| Fault::new(Code::AccessDenied, refusal("sts:AssumeRole", reason));
    if principal.is_session {
        return Err(denied(" because a temporary key can't assume a role"));
    }
    let role = find(keys, &assume).ok_or_else(|| denied(""))?;
    let facts = facts(keys, role, &assume, circumstances);
    let context = [&principal.context, &facts];
    let account = keys.scope().account();
    let resource = format!("arn:aws:iam::{account}:role/{}", role.name);
    for action in actions("sts:AssumeRole", &assume) {
        let request = Request {
            action,
            resource: &resource,
            context: &context,
            all_items: false,
        };
        let own = key.policies().map(|it| it.decide(&request));
        let own = own.unwrap_or(Decision::Nothing);
        let who = Who::User(&principal.arn);
        let statement = match (role.trust.trusts(who, action, &context), own) {
            (Decision::Deny(source), _) | (_, Decision::Deny(source)) => Some(source.to_string()),
            (Decision::Allow(_), Decision::Allow(_)) => continue,
            _ if role.trust.trusts_by_name(who, action, &context) => continue,
            _ => None,
        };
        return Err(Fault {
            statement,
            ..Fault::new(Code::AccessDenied, refusal(action, ""))
        });
    }
    let origin = (Origin::Key(key.id().to_owned()), key.secret());
    let mut session = session(role, assume, origin, circumstances);
    session.ends = session.ends.min(key.expires().unwrap_or(u64::MAX));
    Ok(session)
}

/// The session of a web identity, if the role trusts it.
pub fn assume_role_with_web_identity(
    keys: &AccessKeys,
    mut identity: WebIdentity,
    mut assume: Assume,
    circumstances: &Circumstances,
) -> Result<Session, Fault> {
    const ACTION: &str = "sts:AssumeRoleWithWebIdentity";
    let denied = |action: &str, statement| Fault {
        code: Code::AccessDenied,
        message: format!("Not authorized to perform {action}"),
        statement,
    };
    assume.tags = std::mem::take(&mut identity.terms.tags);
    let terms = &identity.terms;
    if terms
        .roles
        .as_ref()
        .is_some_and(|it| !it.contains(&assume.arn()))
        && !mutant!(WebTokenAnyRole)
    {
        return Err(invalid("does not list this role in its claim `roles`"));
    }
    if let Some(most) = terms.most_seconds.filter(|_| !mutant!(WebTokenAnyDuration)) {
        assume.seconds = assume.seconds.min(most);
    }
    let role = find(keys, &assume).ok_or_else(|| denied(ACTION, None))?;
    let mut facts = facts(keys, role, &assume, circumstances);
    for (key, values) in identity.claims() {
        facts.set_all(&key, values);
    }
    for (name, values) in &terms.claims {
        facts.set_all(&format!("{}:{name}", identity.provider()), values.clone());
    }
    for action in actions(ACTION, &assume) {
        let who = Who::Issuer(identity.provider());
        match role.trust.trusts(who, action, &[&facts]) {
            Decision::Allow(_) => {}
            Decision::Deny(source) => return Err(denied(action, Some(source.to_string()))),
            Decision::Nothing => return Err(denied(action, None)),
        }
    }
    Ok(session(
        role,
        assume,
        (Origin::Web(identity), ""),
        circumstances,
    ))
}

fn session(
    role: &Role,
    assume: Assume,
    (origin, secret): (Origin, &str),
    at: &Circumstances,
) -> Session {
    let evidence = || Evidence {
        secret: fingerprint("", secret),
        source: at.source,
        is_secure: at.is_secure,
        external_id: assume.external_id,
        claims: match &origin {
            Origin::Key(_) => std::collections::BTreeMap::new(),
            Origin::Web(identity) => identity.terms.claims.clone(),
        },
    };
    Session {
        evidence: (!role.revoke_on_trust_change).then(evidence),
        role: assume.role,
        name: assume.name,
        tags: assume.tags,
        origin,
        ends: at.now_millis / 1000 + assume.seconds,
        fingerprint: fingerprint(&role.trust_text, secret),
        issued_millis: at.now_millis,
    }
}

/// Whether today's files allow the call that has made this session.
pub(super) fn still_trusts(keys: &AccessKeys, session: &Session) -> bool {
    // An earlier change of the trust may have revoked a session without evidence.
    let Some(evidence) = &session.evidence else {
        return false;
    };
    let assume = Assume {
        partition: "aws".to_owned(),
        account: keys.scope().account().to_owned(),
        role: session.role.clone(),
        name: session.name.clone(),
        seconds: 0,
        tags: session.tags.clone(),
        external_id: evidence.external_id.clone(),
    };
    let at = &Circumstances {
        source: evidence.source,
        is_secure: evidence.is_secure,
        now_millis: session.issued_millis,
    };
    match session.origin.clone() {
        _ if mutant!(TokenOutlivesItsTrust) => true,
        Origin::Key(id) => keys.get(&id).is_some_and(|key| {
            let user = Principal::user(key, keys.scope());
            evidence.secret == fingerprint("", key.secret())
                && assume_role(keys, (key, &user), assume, at).is_ok()
        }),
        Origin::Web(mut identity) => {
            identity.terms.tags.clone_from(&session.tags);
            identity.terms.claims.clone_from(&evidence.claims);
            assume_role_with_web_identity(keys, identity, assume, at).is_ok()
        }
    }
}

/// If the file names no account, any account in an ARN stands for ours. Likewise for a partition.
fn find<'k>(keys: &'k AccessKeys, assume: &Assume) -> Option<&'k Role> {
    let account = keys.scope().account.as_ref();
    let is_ours = account.is_none_or(|it| *it == assume.account)
        && (keys.scope().region.is_none() || keys.scope().has_partition(&assume.partition));
    keys.role(&assume.role).filter(|_| is_ours)
}

fn actions(first: &'static str, assume: &Assume) -> impl Iterator<Item = &'static str> + use<> {
    let has_tags = !assume.tags.is_empty() && !mutant!(TagsWithoutTagSession);
    std::iter::once(first).chain(has_tags.then_some(TAG_SESSION))
}

/// The condition keys of the request.
fn facts(keys: &AccessKeys, role: &Role, assume: &Assume, at: &Circumstances) -> Context {
    let mut facts = Context::default();
    let seconds = at.now_millis / 1000;
    facts.set("aws:CurrentTime", time::format(seconds, ["-", ":"], "Z"));
    facts.set("aws:EpochTime", seconds.to_string());
    facts.set("aws:SecureTransport", at.is_secure.to_string());
    facts.set("aws:RequestedRegion", keys.scope().region());
    facts.set("aws:ResourceAccount", keys.scope().account());
    if let Some(source) = at.source {
        facts.set("aws:SourceIp", source.to_canonical().to_string());
    }
    facts.set("sts:RoleSessionName", &assume.name);
    if let Some(id) = &assume.external_id {
        facts.set("sts:ExternalId", id);
    }
    for (key, value) in role.key.tags() {
        facts.set(&format!("aws:ResourceTag/{key}"), value);
    }
    for (key, value) in &assume.tags {
        facts.set(&format!("aws:RequestTag/{key}"), value);
    }
    if !assume.tags.is_empty() {
        facts.set_all("aws:TagKeys", assume.tags.keys().cloned().collect());
    }
    facts
}
