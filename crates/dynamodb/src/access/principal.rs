//! Who is calling, in the terms of IAM.

use std::collections::BTreeMap;

use policy::{Context, Scope};
use ring::digest;

use super::AccessKey;

/// Who has asked for a role. Unlike a session's name, the caller can't choose it.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Requester {
    /// The role's name.
    pub role: String,
    /// The `iss` of a web token. `None`: an access key has asked.
    pub issuer: Option<String>,
    /// The token's `sub`, or the key's id.
    pub subject: String,
    /// The tags that it has passed.
    pub tags: BTreeMap<String, String>,
}

/// A user, which is an access key, or a session of a role.
#[derive(Debug, Clone)]
pub struct Principal {
    /// Its name in refusals.
    pub arn: String,
    /// The value of `aws:userid`: the id of a key, or `ROLE:SESSION`.
    pub user_id: String,
    /// The account and the region in ARNs.
    pub scope: Scope,
    /// The condition keys that are the same for all of its requests.
    pub context: Context,
    /// Whether it has assumed a role.
    pub is_session: bool,
    /// Only for a temporary key.
    pub requester: Option<Requester>,
    /// A hash of the user's or the role's ARN, the tags and the claims.
    identity: digest::Digest,
    /// Whether a session of another name is another caller for [`Self::own`].
    pub(crate) name_counts: bool,
}

impl Principal {
    /// The holder of an access key.
    pub fn user(key: &AccessKey, scope: &Scope) -> Self {
        let arn = format!("arn:aws:iam::{}:user/{}", scope.account(), key.id());
        let id = key.id().to_owned();
        let mut user = Self::new(arn.clone(), id, key.tags(), &BTreeMap::new(), scope);
        user.context.set("aws:PrincipalArn", arn);
        user.context.set("aws:PrincipalType", "User");
        user.context.set("aws:username", key.id());
        user
    }

    /// The holder of a temporary key. `tags` include those of the role. `claims` are condition keys,
    /// such as `ISSUER:sub`.
    pub fn session(
        role: &str,
        name: &str,
        tags: &BTreeMap<String, String>,
        claims: &BTreeMap<String, Vec<String>>,
        scope: &Scope,
    ) -> Self {
        let account = scope.account();
        let role_arn = format!("arn:aws:iam::{account}:role/{role}");
        let mut session = Self::new(role_arn, format!("{role}:{name}"), tags, claims, scope);
        session.is_session = true;
        let arn = format!("arn:aws:sts::{account}:assumed-role/{role}/{name}");
        // As at AWS, this key has the role's ARN and not the session's.
        let role_arn = std::mem::replace(&mut session.arn, arn);
        session.context.set("aws:PrincipalArn", role_arn);
        session.context.set("aws:PrincipalType", "AssumedRole");
        session
    }

    fn new(
        arn: String,
        user_id: String,
        tags: &BTreeMap<String, String>,
        claims: &BTreeMap<String, Vec<String>>,
        scope: &Scope,
    ) -> Self {
        let mut context = Context::default();
        for (name, values) in claims {
            context.set_all(name, values.clone());
        }
        for (name, value) in tags {
            context.set(&tag_key(name), value.as_str());
        }
        context.set("aws:PrincipalAccount", scope.account());
        context.set("aws:ResourceAccount", scope.account());
        context.set("aws:PrincipalIsAWSService", "false");
        context.set("aws:userid", user_id.as_str());
        context.set("aws:RequestedRegion", scope.region());
        // JSON keeps the parts apart.
        let parts = serde_json::json!([arn, tags, claims]).to_string();
        Self {
            arn,
            user_id,
            scope: scope.clone(),
            context,
            is_session: false,
            requester: None,
            identity: digest::digest(&digest::SHA256, parts.as_bytes()),
            name_counts: true,
        }
    }

    /// The value of a tag, as policies see it. The case of its name does not matter.
    pub fn tag(&self, name: &str) -> Option<&str> {
        Some(self.context.get(&tag_key(name))?.first()?.as_str())
    }

    /// Makes the identity of a write or of a token this caller's own. Another caller who sends the
    /// same `id` gets another result, and so never sees this caller's remembered answer.
    pub fn own(&self, id: &[u8]) -> u128 {
        let mut hash = digest::Context::new(&digest::SHA256);
        hash.update(self.identity.as_ref());
        if self.name_counts {
            hash.update(self.user_id.as_bytes());
        }
        // No name has this byte.
        hash.update(&[0]);
        hash.update(id);
        let hash = hash.finish();
        let bytes = hash.as_ref().iter().take(size_of::<u128>());
        bytes.fold(0, |number, byte| (number << 8) | u128::from(*byte))
    }
}

/// The condition key of a principal's tag.
fn tag_key(name: &str) -> String {
    format!("aws:PrincipalTag/{name}")
}
