use super::*;
use crate::{Invalid, Who};

const ASSUME: &str = "sts:AssumeRole";
const WEB: &str = "sts:AssumeRoleWithWebIdentity";
const USER: &str = "arn:aws:iam::000000000000:user/shop";
const PROVIDER: &str = "arn:aws:iam::000000000000:oidc-provider/id.example:8443/a";
const ISSUER: Who<'_> = Who::Issuer("id.example:8443/a");
const SUB: &str = "id.example:8443/a:sub";

fn trust(statements: &Value) -> Result<Policies, Invalid> {
    let policy = Policy::parse("trust.json", &document(statements), Kind::Trust)?;
    Policies::new(vec![Arc::new(policy)], &Scope::default())
}

fn web(provider: &str, condition: &Value) -> Value {
    json!({"Effect": "Allow", "Action": WEB, "Principal": {"Federated": provider}, "Condition": condition})
}

#[test]
fn a_principal_matches_only_in_our_account() {
    for (principal, is_trusted, is_named) in [
        (json!({"AWS": USER}), true, true),
        (json!("*"), true, true),
        (json!({"AWS": ["*"]}), true, true),
        (json!({"AWS": "000000000000"}), true, false),
        (
            json!({"AWS": "arn:aws:iam::000000000000:root"}),
            true,
            false,
        ),
        (
            json!({"AWS": "arn:aws:iam::000000000000:user/Shop"}),
            false,
            false,
        ),
        (
            json!({"AWS": "arn:aws:iam::123456789012:user/shop"}),
            false,
            false,
        ),
        (json!({"AWS": "123456789012"}), false, false),
        (json!({"Service": "lambda.amazonaws.com"}), false, false),
    ] {
        let statement = json!({"Effect": "Allow", "Action": [ASSUME, WEB], "Principal": principal});
        let (trust, user) = (trust(&statement).unwrap(), Who::User(USER));
        let decision = trust.trusts(user, ASSUME, &[]);
        assert_eq!(decision != Decision::Nothing, is_trusted, "{principal}");
        assert_eq!(
            trust.trusts_by_name(user, ASSUME, &[]),
            is_named,
            "{principal}"
        );
        assert_eq!(trust.trusts(user, "sts:TagSession", &[]), Decision::Nothing);
        assert_eq!(trust.trusts(ISSUER, WEB, &[]), Decision::Nothing);
    }
}

#[test]
fn a_web_identity_needs_its_issuer_and_its_subject() {
    let condition = json!({"StringLike": {SUB: "shop:*"}});
    let deny = json!({"Effect": "Deny", "Action": "sts:*", "Principal": "*",
        "Condition": {"StringEquals": {SUB: "shop:old"}}});
    let foreign = PROVIDER.replace("000000000000", "123456789012");
    for (provider, who, subject, expected) in [
        (PROVIDER, ISSUER, "shop:web", true),
        ("id.example:8443/a", ISSUER, "shop:web", true),
        (PROVIDER, ISSUER, "mail:web", false),
        (PROVIDER, ISSUER, "shop:old", false),
        (PROVIDER, Who::Issuer("id.example:8443"), "shop:web", false),
        (PROVIDER, Who::User(USER), "shop:web", false),
        (&foreign, ISSUER, "shop:web", false),
    ] {
        let trust = trust(&json!([web(provider, &condition), deny])).unwrap();
        let decision = trust.trusts(who, WEB, &[&context(&[(SUB, &[subject])])]);
        assert_eq!(
            matches!(decision, Decision::Allow(_)),
            expected,
            "{provider} {subject}"
        );
    }
}

#[test]
fn a_trust_in_every_token_is_refused() {
    for condition in [
        json!({}),
        json!({"StringEquals": {"id.example:8443/a:aud": "minidynamo"}}),
        json!({"StringEqualsIfExists": {"other.example:sub": "a"}}),
        json!({"StringNotEquals": {SUB: "a"}}),
        json!({"StringLike": {SUB: ["a", "?*"]}}),
        json!({"Null": {SUB: false}}),
    ] {
        let error = trust(&web(PROVIDER, &condition)).unwrap_err().to_string();
        assert!(
            error.starts_with("trust.json, statement 1: it trusts every token"),
            "{error}"
        );
    }
}

#[test]
fn a_trust_that_we_cannot_evaluate_is_refused() {
    for (element, value, reason) in [
        ("Sid", json!("a"), "no `Principal`"),
        ("Resource", json!("*"), "element `Resource`"),
        ("NotPrincipal", json!("*"), "element `NotPrincipal`"),
        ("Principal", json!(USER), "must be a JSON object"),
        ("Principal", json!({"User": USER}), "element `User`"),
        (
            "Principal",
            json!({"AWS": "shop"}),
            "neither an account nor an ARN",
        ),
        ("Principal", json!({"AWS": format!("{USER}*")}), "wildcard"),
        (
            "Principal",
            json!({"Federated": "https://id.example"}),
            "not an issuer",
        ),
    ] {
        let statement = json!({"Effect": "Deny", "Action": ASSUME, element: value});
        let error = trust(&statement).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
}
