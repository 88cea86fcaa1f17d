use std::collections::BTreeMap;
use std::fmt::Write as _;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use serde_json::{Value, json};

use super::*;
use crate::access::{AccessKeys, KeyFiles, Principal};
use crate::permission::Circumstances;

/// OpenSSL has made this key and signed this token.
const RSA_MODULUS: &str = "\
    rYTxdBlYiF-WarvKX6rJLBTFVeuqvvMJ91KpBPmCAFZABJCpp-0fb31NPK3AAliL7QGEqIHGQZtxxIcHILjX9S4_Vcej\
    fdmUubfPQ9LquLAGiwkJDIDOcvJLdJDZIrj5qw2LQKPx3MQ25aWR2NRsoBv_kk1BGaD7QOEl-4ZC36Psegymc_wxKHV_\
    gwnlu9OJeq-fLj4JSNMxRHNE9_VpXwqWISVBe5207QM_cN3Qu0b8RzvnGNJWCbnKjWm5G1uZXtRmmgZEA98AVe75lAHf\
    _t3WdyEUmYu0K-fuRJlfiossyAzQT1eo09VOlvNC3ontuNKQhV6yweM5emwRxTYrKw";
const RSA_TOKEN: &str = "\
    eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJodHRwczovL2lzc3Vlci5leGFtcGxlIiwic3ViIjoicG9kIiwiYXVkIjpbImR\
    iIl0sImV4cCI6NDAwMDAwMDAwMH0.KLCo2rXfIj8E58ej53csrnlP2RxGdyyOupHxKcHGYCxBk208zANBDN_2PAvIhVr\
    glCTugXf3gmNtRZs78TI-GjfDqwAiTX67QoPEIAyWdHCHIPsxLW_2oCt2xvG6_IrW736ecSwcLJLa4Nprqs998I0XlkT\
    tH95XivqtjaS5QcYVr8RgyKj1sZil4M5gObIBFQlgIufQ8ovcgWGg3akfAWDrHeymZi7lSedm82utBIcxZUKdlyGOgTU\
    jv0pie8O6rl06YfUpR7bk0-ooMKhSLhI8qfrjD4vl-SSRhNLVMGAkGp6Ffrx_E52AJeNy6z8NMPv8y9agWYHXZWNBHRW\
    4LQ";

const NOW: u64 = 1_800_000_000;
const AT: Circumstances = Circumstances {
    source: None,
    is_secure: true,
    now_millis: NOW * 1000,
};
const ASSUME: &str = "Action=AssumeRole&Version=2011-06-15&RoleSessionName=job&\
                      RoleArn=arn%3Aaws%3Aiam%3A%3A000000000000%3Arole%2Ftenant";
const TAG: &str = "&Tags.member.1.Key=Tenant&Tags.member.1.Value=a+b";

const FILE: &str = "token_secret = ['first-0123456789abcdef0123456789abcdef']
    [[key]]
    id = 'shop'
    rights = 'operator'
    policies = ['own.json']
    secret = 'shop-secret'
    [[role]]
    name = 'tenant'
    rights = 'read'
    tags = { tenant = 'none', team = 'blue' }
    trust = 'trust.json'
    [[issuer]]
    url = 'https://issuer.example'
    audiences = ['db']
";

fn statement(effect: &str, action: &str, principal: &str) -> Value {
    let principal = format!("arn:aws:iam::000000000000:{principal}");
    json!({"Effect": effect, "Action": action, "Principal": {"AWS": principal}})
}

fn trust() -> Value {
    json!([statement("Allow", "sts:*", "user/shop"), {
        "Effect": "Allow",
        "Action": "sts:AssumeRoleWithWebIdentity",
        "Principal": {"Federated": "arn:aws:iam::000000000000:oidc-provider/issuer.example"},
        "Condition": {"StringEquals": {"issuer.example:sub": "pod"}},
    }])
}

/// `own` is the effect and the action of the key's own policy.
fn load(text: &str, trust: &Value, own: [&str; 2]) -> AccessKeys {
    let own = json!({"Effect": own[0], "Action": own[1], "Resource": "*"});
    let file = |(name, statement): (&str, &Value)| {
        let policy = json!({"Version": "2012-10-17", "Statement": statement});
        (name.to_owned(), policy.to_string())
    };
    let files = BTreeMap::from([("trust.json", trust), ("own.json", &own)].map(file));
    let text = text.to_owned();
    AccessKeys::load(&KeyFiles {
        text,
        files,
        ..KeyFiles::default()
    })
    .unwrap()
}

const NO_STS: [&str; 2] = ["Allow", "dynamodb:*"];

fn keys(text: &str) -> AccessKeys {
    load(text, &trust(), NO_STS)
}

fn form(more: &str) -> Result<Assume, Fault> {
    Form::parse(format!("{ASSUME}{more}").as_bytes())?.assume_role()
}

fn assume(keys: &AccessKeys, more: &str) -> Result<Session, Fault> {
    let key = keys.get("shop").unwrap();
    let principal = Principal::user(key, keys.scope());
    assume_role(keys, (key, &principal), form(more)?, &AT)
}

fn temporary(keys: &AccessKeys, more: &str) -> Credentials {
    assume(keys, more).unwrap().seal(keys, [7; 32]).unwrap()
}

fn refusal(key: &Credentials, keys: &AccessKeys, now: u64) -> Option<Exception> {
    let checked = Opened::of(&key.token, keys).and_then(|it| it.check(&key.id, now));
    checked.err().map(|it| it.exception)
}

#[test]
fn a_token_opens_to_its_session() {
    let keys = keys(FILE);
    let key = temporary(&keys, TAG);
    let opened = Opened::of(&key.token, &keys).unwrap();
    assert_eq!((&*opened.role, &opened.secret), ("tenant", &key.secret));
    let Principal { arn, context, .. } = &opened.principal;
    assert_eq!(arn, "arn:aws:sts::000000000000:assumed-role/tenant/job");
    assert_eq!(context.get("aws:PrincipalTag/tenant").unwrap(), ["a b"]);
    assert_eq!(context.get("aws:PrincipalTag/team").unwrap(), ["blue"]);
    let other = assume(&keys, TAG).unwrap().seal(&keys, [8; 32]).unwrap();
    assert!(other.id != key.id && other.secret != key.secret);
}

#[test]
fn a_renewed_key_keeps_its_writes_unless_rights_depend_on_its_name() {
    for (variable, is_same) in [("aws:PrincipalTag/tenant", true), ("AWS:UserId", false)] {
        let resource = format!("arn:aws:dynamodb:*:*:table/${{{variable}}}");
        let own = json!({"Effect": "Allow", "Action": "dynamodb:*", "Resource": resource});
        let file = |(name, statement): (&str, Value)| {
            let policy = json!({"Version": "2012-10-17", "Statement": statement});
            (name.to_owned(), policy.to_string())
        };
        let files = BTreeMap::from([("trust.json", trust()), ("own.json", own)].map(file));
        let text = FILE.replace("rights = 'read'", "policies = ['own.json']");
        let keys = AccessKeys::load(&KeyFiles {
            text,
            files,
            ..KeyFiles::default()
        })
        .unwrap();
        let identity = |name: &str, more: &str| {
            let mut session = assume(&keys, more).unwrap();
            name.clone_into(&mut session.name);
            session.principal(&keys).own(b"token")
        };
        assert_eq!(identity("one", TAG) == identity("two", TAG), is_same);
        assert_ne!(identity("one", TAG), identity("one", ""));
    }
}

#[test]
fn a_changed_cut_or_foreign_token_is_refused() {
    let keys = keys(FILE);
    let mut key = temporary(&keys, "");
    for end in 0..key.token.len() {
        let (head, tail) = key.token.split_at(end);
        let other = if tail.starts_with('A') { 'B' } else { 'A' };
        assert!(Opened::of(head, &keys).is_err());
        assert!(Opened::of(&format!("{head}{other}{}", &tail[1..]), &keys).is_err());
    }
    key.id.push('A');
    let expected = Some(Exception::UnrecognizedClient);
    assert_eq!(refusal(&key, &keys, NOW), expected);
}

#[test]
fn a_temporary_key_ends_in_time_and_with_its_key() {
    let end = format!(
        "expires = {}\nsecret = 'shop",
        crate::time::utc((NOW + 60) * 1000)
    );
    let (lasting, ending) = (keys(FILE), keys(&FILE.replace("secret = 'shop", &end)));
    for (made, used, more, seconds) in [
        (&lasting, &lasting, "", 3600),
        (&lasting, &lasting, "&DurationSeconds=43200", 43_200),
        (&ending, &lasting, "", 60),
        (&lasting, &ending, "", 60),
    ] {
        let key = temporary(made, more);
        assert_eq!(refusal(&key, used, NOW + seconds - 1), None);
        let expected = Some(Exception::ExpiredToken);
        assert_eq!(refusal(&key, used, NOW + seconds), expected);
    }
}

#[test]
fn a_temporary_key_needs_its_secret_role_trust_and_key() {
    let key = temporary(&keys(FILE), "");
    let rotated = FILE.replace(
        "['first",
        "['second-0123456789abcdef0123456789abcdef', 'first",
    );
    assert_eq!(refusal(&key, &keys(&rotated), NOW), None);
    let sealed_by_second = temporary(&keys(&rotated), "");
    assert!(refusal(&sealed_by_second, &keys(FILE), NOW).is_some());
    for changed in [
        keys(&FILE.replace("first", "third")),
        keys(&FILE.replace("'tenant'", "'other'")),
        keys(&FILE.replace("'shop'", "'other'")),
        keys(&FILE.replace("shop-secret", "new-secret")),
        load(FILE, &statement("Allow", "sts:*", "user/shop"), NO_STS),
    ] {
        let expected = Some(Exception::UnrecognizedClient);
        assert_eq!(refusal(&key, &changed, NOW), expected);
    }
}

#[test]
fn the_trust_and_the_keys_own_policies_decide() {
    let allow = |action, principal| statement("Allow", action, principal);
    let with = |key: &str| {
        let mut statement = allow("sts:*", "user/shop");
        statement["Condition"] = json!({"StringEquals": {key: "a b"}});
        statement
    };
    let both = json!([
        allow("sts:*", "user/shop"),
        statement("Deny", "sts:*", "root")
    ]);
    for (trust, own, more, works) in [
        (allow("sts:AssumeRole", "user/shop"), NO_STS, "", true),
        (allow("sts:AssumeRole", "user/shop"), NO_STS, TAG, false),
        (allow("sts:TagSession", "user/shop"), NO_STS, TAG, false),
        (allow("sts:*", "user/other"), ["Allow", "*"], "", false),
        (allow("sts:*", "root"), NO_STS, "", false),
        (
            allow("sts:*", "root"),
            ["Allow", "sts:AssumeRole"],
            "",
            true,
        ),
        (
            allow("sts:*", "root"),
            ["Allow", "sts:AssumeRole"],
            TAG,
            false,
        ),
        (allow("sts:*", "user/shop"), ["Deny", "sts:*"], "", false),
        (both, NO_STS, "", false),
        (with("aws:RequestTag/tenant"), NO_STS, TAG, true),
        (with("aws:RequestTag/tenant"), NO_STS, "", false),
        (with("sts:ExternalId"), NO_STS, "&ExternalId=ab", false),
    ] {
        let code = assume(&load(FILE, &trust, own), more)
            .err()
            .map(|it| it.code);
        let expected = (!works).then_some(Code::AccessDenied);
        assert_eq!(code, expected, "{trust} {own:?} {more}");
    }
}

#[test]
fn neither_a_session_nor_another_account_gets_a_role() {
    let keys = load(FILE, &statement("Allow", "sts:*", "root"), ["Allow", "*"]);
    let session = assume(&keys, "").unwrap().principal(&keys);
    let caller = (keys.get("shop").unwrap(), &session);
    assert!(assume_role(&keys, caller, form("").unwrap(), &AT).is_err());
    let trust = json!({"Effect": "Allow", "Action": "sts:*", "Principal": {"AWS": "123456789012"}});
    let keys = load(
        &format!("account = '123456789012'\n{FILE}"),
        &trust,
        ["Allow", "*"],
    );
    assert_eq!(assume(&keys, "").unwrap_err().code, Code::AccessDenied);
}

fn tags(count: usize, value: &str) -> String {
    (1..=count).fold(String::new(), |mut all, it| {
        write!(
            all,
            "&Tags.member.{it}.Key=k{it}&Tags.member.{it}.Value={value}"
        )
        .unwrap();
        all
    })
}

#[test]
fn a_form_that_is_not_understood_is_refused() {
    assert!(form(&(tags(50, "") + "&PolicyArns=&TransitiveTagKeys.member.1=k1")).is_ok());
    for (more, expected) in [
        ("&Policy=%7B%7D", "parameter Policy"),
        ("&PolicyArns.member.1.arn=a", "parameter PolicyArns"),
        ("&TokenCode=123456", "parameter TokenCode"),
        (
            "&Tags.member.2.Key=a&Tags.member.2.Value=b",
            "parameter Tags",
        ),
        ("&Tags.member.1.Key=a", "must not be null"),
        ("&RoleSessionName=other", "twice"),
        ("&DurationSeconds=899", "from 900 to 43200"),
        ("&DurationSeconds=43201", "from 900 to 43200"),
        ("&ExternalId=%ff%ff", "UTF-8"),
        ("&ExternalId=hidden!", "letters, digits"),
        ("&hidden-0123", "with this name"),
        ("&TransitiveTagKeys.member.1=a", "keys of Tags"),
        (&tags(51, ""), "equal to 50"),
        (&tags(1, "*"), "letters, digits"),
        (&tags(1, &"a".repeat(257)), "0 to 256"),
        (&tags(2, "").replace("k2", "K1"), "same key"),
    ] {
        let Fault { code, message, .. } = form(more).unwrap_err();
        assert_eq!(code, Code::Validation);
        assert!(
            message.contains(expected) && !message.contains("hidden"),
            "{message}"
        );
    }
    let keys = keys(FILE);
    let large = assume(&keys, &tags(20, &"a".repeat(256))).unwrap();
    let code = large.seal(&keys, [0; 32]).err().map(|it| it.code);
    assert_eq!(code, Some(Code::PackedPolicyTooLarge));
    assert_eq!(Action::of(ASSUME.as_bytes()), Some(Action::AssumeRole));
    assert_eq!(Action::of(b"Action=GetSessionToken"), None);
}

struct Signing(EcdsaKeyPair);

impl Signing {
    fn new() -> Self {
        let (algorithm, random) = (&ECDSA_P256_SHA256_FIXED_SIGNING, SystemRandom::new());
        let document = EcdsaKeyPair::generate_pkcs8(algorithm, &random).unwrap();
        Self(EcdsaKeyPair::from_pkcs8(algorithm, document.as_ref(), &random).unwrap())
    }

    fn public(&self) -> KeySet {
        let (x, y) = self.0.public_key().as_ref()[1..].split_at(32);
        let set = json!({"keys": [
            {"kty": "oct", "k": "AA"},
            {"kty": "RSA", "n": RSA_MODULUS, "e": "AQAB"},
            {"kty": "EC", "crv": "P-256", "kid": "1", "x": BASE64.encode(x), "y": BASE64.encode(y)},
        ]});
        KeySet::parse(set.to_string().as_bytes()).unwrap()
    }

    /// A valid token, but for these claims. `null` removes one.
    fn token(&self, algorithm: &str, changes: &Value) -> String {
        let mut claims =
            json!({"iss": "https://issuer.example", "sub": "pod", "aud": "db", "exp": NOW + 1});
        let all = claims.as_object_mut().unwrap();
        all.extend(changes.as_object().unwrap().clone());
        all.retain(|_, value| !value.is_null());
        let parts = [json!({"alg": algorithm, "kid": "1"}), claims];
        let signed = parts.map(|it| BASE64.encode(it.to_string())).join(".");
        let signature = self.0.sign(&SystemRandom::new(), signed.as_bytes());
        format!("{signed}.{}", BASE64.encode(signature.unwrap()))
    }
}

fn assume_by(token: &str, keys: &AccessKeys, public: &KeySet) -> Result<Session, Fault> {
    let token = WebToken::parse(token)?;
    let identity = token.verify(token.issuer(keys)?, public, NOW)?;
    assume_role_with_web_identity(keys, identity, form("")?, &AT)
}

#[test]
fn a_web_token_needs_its_issuers_signature_the_audience_and_the_time() {
    use Code::{AccessDenied, ExpiredIdentityToken, InvalidIdentityToken as Invalid};
    let (keys, signing) = (keys(FILE), Signing::new());
    let token = |changes: Value| signing.token("ES256", &changes);
    let unsigned = signing.token("none", &json!({}));
    let tag = "https://aws.amazon.com/tags/principal_tags/a";
    for (token, expected) in [
        (token(json!({})), None),
        (format!("{RSA_TOKEN}\n"), None),
        (
            token(json!({"aud": ["other", "db"], "nbf": NOW + 300})),
            None,
        ),
        (RSA_TOKEN[..RSA_TOKEN.len() - 2].to_owned(), Some(Invalid)),
        (Signing::new().token("ES256", &json!({})), Some(Invalid)),
        (signing.token("RS256", &json!({})), Some(Invalid)),
        (signing.token("HS256", &json!({})), Some(Invalid)),
        (
            unsigned[..=unsigned.rfind('.').unwrap()].to_owned(),
            Some(Invalid),
        ),
        (
            token(json!({"iss": "https://issuer.example/"})),
            Some(Invalid),
        ),
        (token(json!({"aud": "other"})), Some(Invalid)),
        (token(json!({"aud": null})), Some(Invalid)),
        (token(json!({"sub": null})), Some(Invalid)),
        (token(json!({"exp": null})), Some(Invalid)),
        (token(json!({"exp": "4000000000"})), Some(Invalid)),
        (token(json!({"nbf": NOW + 301})), Some(Invalid)),
        (token(json!({"exp": NOW - 299})), None),
        (token(json!({"exp": NOW - 300})), Some(ExpiredIdentityToken)),
        (token(json!({"azp": "other"})), None),
        (token(json!({"sub": "other"})), Some(AccessDenied)),
        (token(json!({tag: "b"})), Some(AccessDenied)),
        (token(json!({tag: ["b", "c"]})), Some(Invalid)),
        (
            format!("{0}.{0}.", BASE64.encode("{\"a\":".repeat(2000))),
            Some(Invalid),
        ),
    ] {
        let fault = assume_by(&token, &keys, &signing.public()).err();
        assert_eq!(fault.map(|it| it.code), expected, "{token}");
    }
}

#[test]
fn each_algorithm_of_aws_is_verified() {
    for line in include_str!("signed_by_openssl.jsonl").lines() {
        let public = KeySet::parse(line.as_bytes()).unwrap();
        let sample: Value = serde_json::from_str(line).unwrap();
        let token = sample["token"].as_str().unwrap();
        assert!(assume_by(token, &keys(FILE), &public).is_ok(), "{line}");
        let forged = token.replace(token.split('.').nth(1).unwrap(), "e30");
        assert_eq!(
            WebToken::parse(&forged).unwrap().is_signed_by(&public),
            Some(false)
        );
    }
}

#[test]
fn an_issuer_limits_the_client_the_role_and_the_time() {
    let (keys, signing) = (
        keys(&FILE.replace("audiences", "use_azp = true\naudiences")),
        Signing::new(),
    );
    let [roles, duration] =
        &["roles", "session_duration"].map(|it| format!("https://aws.amazon.com/{it}"));
    let arn = |name| format!("arn:aws:iam::000000000000:role/{name}");
    for (claims, seconds) in [
        (json!({"azp": "other"}), None),
        (json!({"azp": "db", "aud": "account"}), Some(3600)),
        (json!({roles: arn("other")}), None),
        (json!({roles: [arn("other"), arn("tenant")]}), Some(3600)),
        (json!({duration: "900"}), Some(900)),
        (json!({duration: 7200}), Some(3600)),
        (json!({duration: 899}), None),
        (json!({duration: 900.5}), None),
    ] {
        let session = assume_by(&signing.token("ES256", &claims), &keys, &signing.public());
        let found = session.map(|it| it.ends - NOW).map_err(|it| it.code);
        assert_eq!(found, seconds.ok_or(Code::InvalidIdentityToken), "{claims}");
    }
}

#[test]
fn a_role_can_keep_the_keys_that_it_still_trusts() {
    let file = FILE.replace("trust =", "revoke_on_trust_change = false\ntrust =");
    let (first, signing) = (keys(&file), Signing::new());
    let token = signing.token("ES256", &json!({"repository_id": "7"}));
    let pod = assume_by(&token, &first, &signing.public()).unwrap();
    let running = [temporary(&first, TAG), pod.seal(&first, [1; 32]).unwrap()];
    for (from, to, expected) in [
        (r#""pod""#, r#"["pod","jobs"]"#, [true, true]),
        (r#""pod""#, r#""jobs""#, [true, false]),
        (
            r#""pod""#,
            r#""pod","issuer.example:repository_id":7"#,
            [true, true],
        ),
        (
            r#""pod""#,
            r#""pod","issuer.example:repository_id":8"#,
            [true, false],
        ),
        (
            r#""arn:aws:iam::000000000000:user/shop""#,
            "[]",
            [false, true],
        ),
        ("user/shop", "user/other", [false, true]),
        ("sts:*", "sts:AssumeRole", [false, true]),
        ("shop-secret", "new-secret", [false, true]),
    ] {
        let trust = trust().to_string().replace(from, to).parse().unwrap();
        let keys = load(&file.replace(from, to), &trust, NO_STS);
        let work = running
            .each_ref()
            .map(|it| refusal(it, &keys, NOW).is_none());
        assert_eq!(work, expected, "{to}");
    }
}

#[test]
fn a_temporary_key_has_its_time_of_issue_and_no_new_field() {
    let keys = keys(FILE);
    let opened = Opened::of(&temporary(&keys, "").token, &keys).unwrap();
    let time = opened.principal.context.get("aws:TokenIssueTime");
    assert_eq!(time.unwrap(), [crate::time::utc(NOW * 1000)]);
    let sealed = json!(assume(&keys, "").unwrap());
    let mut fields: Vec<_> = sealed.as_object().unwrap().keys().collect();
    fields.sort();
    assert_eq!(
        fields,
        ["ends", "fingerprint", "name", "origin", "role", "tags"]
    );
}

#[test]
fn a_slash_after_an_issuers_name_hides_no_subject() {
    let signing = Signing::new();
    let names = ["issuer.example", "issuer.example/"];
    for (listed, trusted) in names.into_iter().flat_map(|a| names.map(|b| (a, b))) {
        let trust = json!({
            "Effect": "Allow",
            "Action": "sts:AssumeRoleWithWebIdentity",
            "Principal": {"Federated": trusted},
            "Condition": {"ForAllValues:StringEquals": {format!("{trusted}:sub"): "pod"}},
        });
        let keys = load(&FILE.replace("issuer.example", listed), &trust, NO_STS);
        for subject in ["pod", "other"] {
            let claims = json!({"iss": format!("https://{listed}"), "sub": subject});
            let session = assume_by(&signing.token("ES256", &claims), &keys, &signing.public());
            assert_eq!(session.is_ok(), subject == "pod", "{listed} {trusted}");
        }
    }
}

#[test]
fn a_web_session_has_its_claims_and_ends_with_its_issuer() {
    let (mut trust, signing) = (trust(), Signing::new());
    trust[1]["Action"] = json!(["sts:AssumeRoleWithWebIdentity", "sts:TagSession"]);
    let keys = load(FILE, &trust, NO_STS);
    let tags = json!({"https://aws.amazon.com/tags": {"principal_tags": {"tenant": ["acme"]}}});
    let session = assume_by(&signing.token("ES256", &tags), &keys, &signing.public());
    let key = session.unwrap().seal(&keys, [0; 32]).unwrap();
    let context = Opened::of(&key.token, &keys).unwrap().principal.context;
    assert_eq!(context.get("issuer.example:sub").unwrap(), ["pod"]);
    assert_eq!(context.get("aws:PrincipalTag/tenant").unwrap(), ["acme"]);
    for (from, to) in [("issuer.example", "other.example"), ("'db'", "'other'")] {
        let keys = load(&FILE.replace(from, to), &trust, NO_STS);
        assert!(refusal(&key, &keys, NOW).is_some());
    }
}

#[test]
fn discovery_needs_the_same_issuer_and_tls() {
    let keys = keys(FILE);
    let issuer = &keys.issuers()[0];
    for (name, url, works) in [
        ("https://issuer.example", "https://keys.example", true),
        ("https://issuer.example", "http://keys.example", false),
        ("https://other.example", "https://keys.example", false),
    ] {
        let document = json!({"issuer": name, "jwks_uri": url}).to_string();
        let found = discovered(issuer, document.as_bytes()).ok();
        assert_eq!(found.as_deref(), works.then_some(url));
    }
}

#[test]
fn a_local_issuer_may_name_only_local_keys_without_tls() {
    let keys = keys(&FILE.replace("https://issuer.example", "http://localhost"));
    for (url, works) in [("http://localhost/k", true), ("http://keys.example", false)] {
        let document = json!({"issuer": "http://localhost", "jwks_uri": url}).to_string();
        let found = discovered(&keys.issuers()[0], document.as_bytes());
        assert_eq!(found.is_ok(), works, "{url}");
    }
}

#[test]
fn a_message_stays_text() {
    let body = Fault::new(Code::Validation, "<a>&\0").body("1");
    assert!(body.contains("<Message>&lt;a&gt;&amp;\u{fffd}</Message>"));
}

proptest! {
    #![proptest_config(Config {
        rng_seed: RngSeed::Fixed(1),
        cases: 500,
        ..Config::default()
    })]

    #[test]
    fn no_form_or_token_causes_a_panic(
        noise in prop_oneof![".{0,20}", "[&=%+.:/\"{}\\[\\],0-9a-fA-F-]{0,20}"],
        place in any::<prop::sample::Index>(),
        cut in 0..20_usize,
    ) {
        let damage = |text: &str| {
            let (head, tail) = text.split_at(place.index(text.len()));
            [head, &noise, tail.get(cut..).unwrap_or_default()].concat()
        };
        let keys = keys(FILE);
        let body = damage(&format!("{ASSUME}{TAG}&DurationSeconds=900"));
        let _ = Action::of(body.as_bytes());
        let _ = Form::parse(body.as_bytes()).and_then(Form::assume_role);
        let _ = Form::parse(body.as_bytes()).and_then(Form::assume_role_with_web_identity);

        let token = temporary(&keys, "").token;
        prop_assert_eq!(Opened::of(&damage(&token), &keys).is_ok(), damage(&token) == token);

        let set = json!({"keys": [{"kty": "RSA", "n": RSA_MODULUS, "e": "AQAB"}]}).to_string();
        let _ = discovered(&keys.issuers()[0], damage(&set).as_bytes());
        if let Ok(public) = KeySet::parse(damage(&set).as_bytes()) {
            let _ = assume_by(RSA_TOKEN, &keys, &public);
        }
        let public = KeySet::parse(set.as_bytes()).unwrap();
        let claims = RSA_TOKEN.split('.').nth(1).unwrap();
        let json = String::from_utf8(BASE64.decode(claims).unwrap()).unwrap();
        for token in [damage(RSA_TOKEN), RSA_TOKEN.replace(claims, &BASE64.encode(damage(&json)))] {
            prop_assert_eq!(assume_by(&token, &keys, &public).is_ok(), token.trim() == RSA_TOKEN);
        }
    }
}

#[cfg(feature = "mutants")]
#[test]
fn the_mutants_of_temporary_keys_are_noticed() {
    use mutants::Mutant;
    let web_token = a_web_token_needs_its_issuers_signature_the_audience_and_the_time;
    let all: [(Mutant, fn()); 12] = [
        (
            Mutant("WebTokenAnyParty"),
            an_issuer_limits_the_client_the_role_and_the_time,
        ),
        (
            Mutant("WebTokenAnyRole"),
            an_issuer_limits_the_client_the_role_and_the_time,
        ),
        (
            Mutant("WebTokenAnyDuration"),
            an_issuer_limits_the_client_the_role_and_the_time,
        ),
        (
            Mutant("TokenOutlivesItsTrust"),
            a_role_can_keep_the_keys_that_it_still_trusts,
        ),
        (
            Mutant("TokenHasNoIssueTime"),
            a_temporary_key_has_its_time_of_issue_and_no_new_field,
        ),
        (
            Mutant("TokenOfOtherKey"),
            a_changed_cut_or_foreign_token_is_refused,
        ),
        (
            Mutant("TokenOutlivesItsEnd"),
            a_temporary_key_ends_in_time_and_with_its_key,
        ),
        (
            Mutant("TokenRevived"),
            a_temporary_key_needs_its_secret_role_trust_and_key,
        ),
        (
            Mutant("TagsWithoutTagSession"),
            the_trust_and_the_keys_own_policies_decide,
        ),
        (Mutant("WebTokenUnsigned"), web_token),
        (Mutant("WebTokenAnyAudience"), web_token),
        (Mutant("WebTokenEnded"), web_token),
    ];
    for (mutant, test) in all {
        assert!(mutants::is_noticed(mutant, test), "{mutant}");
    }
}
