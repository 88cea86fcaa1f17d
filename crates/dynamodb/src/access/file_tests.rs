use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::{Config, RngSeed};

use super::*;

const FILE: &str = r#"token_secret = ["hidden-0123456789", "hidden-9876543210"]
account = "123456789012"
region = "eu-west-1"

[[key]]
secret = "hidden-1"
id = "plain"
rights = "read"

[[key]]
id = "shop"
rights = "write"
policies = ["deny.json"]
tags = { tenant = "acme" }
expires = 2027-06-30T02:00:00+02:00
secret = "hidden-2"

[[role]]
name = "tenant"
policies = ["allow.json"]
read_units = 10
trust = "trust.json"

[[issuer]]
url = "https://issuer.example"
keys = "jwks.json"
audiences = ["minidynamo"]
"#;

const INCLUDED: &str = "[[role]]\nname = 'pod'\npolicies = ['pod.json']\ntrust = 'trust.json'";

fn open(name: &str) -> Result<String, String> {
    let policy =
        |statement| format!(r#"{{"Version": "2012-10-17", "Statement": {{{statement}}}}}"#);
    Ok(match name {
        "allow.json" | "pod.json" => {
            policy(r#""Effect": "Allow", "Action": "dynamodb:GetItem", "Resource": "*""#)
        }
        "deny.json" => policy(r#""Effect": "Deny", "Action": "dynamodb:Scan", "Resource": "*""#),
        "doubtful.json" => policy(
            r#""Effect": "Allow", "Action": "dynamodb:GetItem", "Resource": "*",
               "Condition": {"StringEquals": {"aws:Unheard": "a"}}"#,
        ),
        "leaky.json" => policy(r#""Effect": "Deny", "Action": "dynamodb:Scna", "Resource": "*""#),
        "trust.json" => policy(
            r#""Effect": "Allow", "Action": "sts:AssumeRole",
               "Principal": {"AWS": "arn:aws:iam::123456789012:user/shop"}"#,
        ),
        "jwks.json" => r#"{"keys": []}"#.to_owned(),
        "roles.toml" => INCLUDED.to_owned(),
        "keys.toml" => FILE.to_owned(),
        _ => return Err(format!("can't read {name}")),
    })
}

fn load(text: &str) -> Result<AccessKeys, String> {
    AccessKeys::load(&KeyFiles::read(Ok(text.to_owned()), None, open))
        .map_err(|error| error.to_string())
}

#[test]
fn a_file_has_keys_roles_and_issuers() {
    let keys = load(FILE).unwrap();
    let shop = keys.get("shop").unwrap();
    assert_eq!(shop.expires(), Some(1_814_313_600));
    assert!(!shop.has_expired(1_814_313_599) && shop.has_expired(1_814_313_600));
    assert_eq!(shop.tags()["tenant"], "acme");
    assert!(shop.policies().is_some() && keys.get("plain").unwrap().policies().is_none());
    let role = keys.role("tenant").unwrap();
    assert_eq!((role.key.id(), role.key.rights()), ("role/tenant", None));
    assert!(!role.key.allows(Right::Read, None));
    assert!(keys.get("role/tenant").is_none());
    let text = open("jwks.json").unwrap();
    assert_eq!(keys.issuers()[0].keys, IssuerKeys::Text(text));
    assert_eq!(keys.token_secrets().len(), 2);
    assert_eq!(keys.scope().region(), "eu-west-1");
    assert!(keys.warnings().is_empty());
}

#[test]
fn times_are_those_of_the_calendar() {
    for seconds in (0..5_000_000_000).step_by(9_876_543) {
        let time = crate::time::utc(seconds * 1000);
        let keys = AccessKeys::parse(&FILE.replace("2027-06-30T02:00:00+02:00", &time)).unwrap();
        assert_eq!(keys.get("shop").unwrap().expires(), Some(seconds), "{time}");
    }
}

#[test]
fn only_loading_needs_the_named_files() {
    let text = format!("include = 'roles.toml'\n{FILE}");
    assert_eq!(AccessKeys::parse(&text).unwrap().iter().count(), 2);
    let files = KeyFiles::read(Ok(text), None, open);
    let keys = AccessKeys::load(&files).unwrap();
    assert!(keys.role("pod").is_some());
    assert_eq!(keys.named_files().len(), 6);
    for name in keys.named_files() {
        let mut changed = files.clone();
        changed.files.get_mut(name).unwrap().push(' ');
        assert_ne!(changed.checksum(), files.checksum());
        changed.files.remove(name);
        let error = AccessKeys::load(&changed).unwrap_err().to_string();
        assert!(error.contains(name), "{error}");
    }
}

#[test]
fn without_named_files_the_checksum_is_that_of_the_text() {
    let files = KeyFiles::read(Ok("key = []".to_owned()), None, open);
    assert_eq!(files.checksum(), crc32fast::hash(b"key = []"));
}

#[test]
fn a_policy_that_may_allow_too_much_never_comes_into_use() {
    let error = load(&FILE.replace("deny.json", "leaky.json")).unwrap_err();
    assert!(error.starts_with("leaky.json, statement 1: "), "{error}");

    let old = load(FILE).unwrap();
    let edited = |name: &str| open(&name.replace("deny.json", "leaky.json"));
    let new = old.updated(&KeyFiles::read(Ok(FILE.to_owned()), Some(&old), edited));
    assert!(new.mistakes()[0].contains("dynamodb:Scna"));
    assert!(new.get("shop").is_some());
    assert!(new.texts == old.texts);
}

#[test]
fn a_shared_policy_warns_once() {
    let text = FILE.replace("deny.json", "doubtful.json");
    let warnings = load(&text.replace("allow.json", "doubtful.json"))
        .unwrap()
        .warnings();
    assert_eq!(warnings.len(), 1);
    assert!(warnings[0].contains("doubtful.json"), "{warnings:?}");
}

#[test]
fn a_part_of_an_accepted_file_never_has_other_rights() {
    let mut texts = vec![
        FILE.to_owned(),
        FILE.replace("tags = { tenant = \"acme\" }", "tags.a = 'a'")
            .replace("\"hidden-2\"", "\"hidden-2\"\ntags.b = 'b'"),
        FILE.replace("tags = { tenant = \"acme\" }", "") + "[key.tags]\na = 'a'",
        "key = [{id = 'a', secret = 's', rights = 'read'}]\naccount = '123456789012'".to_owned(),
    ];
    // Each field in turn becomes the last one of its entry.
    for line in FILE.lines().filter(|line| line.contains(" = ")) {
        let (before, after) = FILE.split_once(line).unwrap();
        let (entry, rest) = after.split_once("\n\n").unwrap_or((after, ""));
        texts.push(format!("{before}{entry}\n{line}\n\n{rest}"));
    }
    let mut parts = 0;
    for text in texts {
        let Ok(whole) = load(&text) else { continue };
        for part in (0..text.len()).filter_map(|end| load(&text[..end]).ok()) {
            assert!(part.iter().all(|key| whole.get(key.id()) == Some(key)));
            assert!(part.roles().all(|it| whole.role(&it.name) == Some(it)));
            assert!(part.issuers().iter().all(|it| whole.issuers().contains(it)));
            assert_eq!(part.scope(), whole.scope());
            parts += 1;
        }
    }
    assert!(parts > 0);
}

#[cfg(feature = "mutants")]
#[test]
fn a_file_that_can_be_cut_off_is_noticed() {
    assert!(mutants::is_noticed(
        mutants::Mutant("CutKeyFileWidens"),
        a_part_of_an_accepted_file_never_has_other_rights
    ));
}

#[test]
fn mistakes_are_named_and_secrets_are_not() {
    let role = "[[role]]\nname = 'tenant'\nrights = 'read'\ntrust = 'trust.json'\n[[issuer]]";
    for (from, to, expected) in [
        ("hidden-0123456789", "hidden", "line 1: `token_secret` must"),
        ("\"hidden-0123456789\"", "['hidden']", "`token_secret` must"),
        ("token_secret", "# ", "roles need a `token_secret`"),
        ("\"123456789012\"", "123456789012", "12 digits in quotes"),
        ("eu-west-1", "*", "`region` must"),
        ("rights = \"read\"", "", "the key `plain` allows nothing"),
        (
            "rights = \"write\"",
            "tables = ['a']",
            "limit only `rights`",
        ),
        ("[\"deny.json\"]", "'hidden'", "line 13: `policies` must"),
        ("deny.json", "none.json", "can't read none.json"),
        ("deny.json", "keys.toml", "keys.toml"),
        ("deny.json", "trust.json", "trust.json"),
        ("tenant = \"acme\"", "a = 'a', A = 'b'", "`tags` must"),
        (
            "+02:00",
            "",
            "line 15: `expires` must be a time with its zone",
        ),
        (
            "\"hidden-2\"",
            "'hidden'\nread_units = 1",
            "line 16: a file that is cut off",
        ),
        ("\"tenant\"", "'a/b'", "`name` must"),
        (
            "read_units = 10",
            "rights = 'operator'",
            "only keys can have",
        ),
        ("trust = \"trust.json\"", "", "missing field `trust`"),
        ("[[issuer]]", role, "two roles have the name `tenant`"),
        ("https://issuer", "http://issuer", "`url` must"),
        ("https://issuer", "https://a:hidden@issuer", "`url` must"),
        ("jwks.json", "http://issuer.example/keys", "`keys` must"),
        ("jwks.json", "deny.json", "no JSON Web Key Set"),
        ("[\"minidynamo\"]", "[]", "`audiences` must"),
        (
            "account",
            "include = 'keys.toml'\naccount",
            "keys.toml, line ",
        ),
    ] {
        let error = load(&FILE.replacen(from, to, 1)).unwrap_err();
        assert!(error.contains(expected), "{to}: {error}");
        assert!(!error.contains("hidden"), "{error}");
    }
    let files = KeyFiles::read(Ok(FILE.to_owned()), None, open);
    assert!(!format!("{files:?} {:?}", load(FILE)).contains("hidden"));
}

#[test]
fn limits_of_tenants_need_the_name_of_a_session_tag() {
    let with = |fields: &str| load(&FILE.replace("read_units = 10", fields));
    let keys = with("tenant_tag = 'Shop'\ntenant_write_units = 5").unwrap();
    let expected = Tenancy {
        tag: "Shop".to_owned(),
        read_units: None,
        write_units: NonZeroU32::new(5),
    };
    assert_eq!(keys.role("tenant").unwrap().key.tenancy(), Some(&expected));
    for (fields, expected) in [
        ("tenant_read_units = 5", "the role `tenant` limits each"),
        ("tenant_write_units = 5", "in `tenant_tag`"),
        ("tenant_read_units = 0\ntenant_tag = 'a'", "line 21: "),
        ("tenant_tag = ''", "line 21: `tenant_tag` must"),
        ("tenant_tag = ['a']", "`tenant_tag` must"),
        ("tenant_tag = '${a}'", "`tenant_tag` must"),
        ("tenant_tag = 'aws:PrincipalTag/a'", "`tenant_tag` must"),
    ] {
        let error = with(fields).unwrap_err();
        assert!(error.contains(expected), "{fields}: {error}");
    }
}

#[test]
fn each_caller_has_its_own_identities() {
    let scope = Scope::default();
    let session = |name, tenant: &str, subject: &str| {
        let tags = [("tenant".to_owned(), tenant.to_owned())].into();
        let claims = [("issuer:sub".to_owned(), vec![subject.to_owned()])].into();
        Principal::session("role", name, &tags, &claims, &scope)
    };
    let identities = [
        session("a", "a", "a").own(b"1"),
        session("a", "a", "a").own(b"2"),
        session("b", "a", "a").own(b"1"),
        session("a", "b", "a").own(b"1"),
        session("a", "a", "b").own(b"1"),
    ];
    assert_eq!(BTreeSet::from(identities).len(), identities.len());
    assert_eq!(session("a", "a", "a").own(b"1"), identities[0]);
}

#[test]
fn a_key_set_with_half_a_key_is_refused() {
    for key in [
        r#"{"kty": "RSA", "false": "AQAB", "e": "AQAB"}"#,
        r#"{"kty": "EC", "x": "AQAB", "true": "AQAB"}"#,
    ] {
        let open = |name: &str| match name {
            "jwks.json" => Ok(format!(r#"{{"keys": [{key}]}}"#)),
            _ => open(name),
        };
        let files = KeyFiles::read(Ok(FILE.to_owned()), None, open);
        let error = AccessKeys::load(&files).unwrap_err().to_string();
        assert!(error.contains("a key lacks a part"), "{error}");
    }
}

#[test]
fn an_empty_list_of_policies_allows_nothing() {
    let keys = load(&FILE.replace("[\"allow.json\"]", "[]")).unwrap();
    let key = &keys.role("tenant").unwrap().key;
    assert!(key.rights().is_none() && key.policies().unwrap().documents().is_empty());
}

/// A router runs with all files. Then the key `plain` is revoked, and the key `new` comes with a new
/// Deny. The role `tenant` loses its Allow. Each step reads these files with one of them damaged.
fn check_damage(steps: &[(Index, u8, Index)]) {
    let first = format!("include = 'roles.toml'\n{FILE}");
    let plain = "secret = \"hidden-1\"\nid = \"plain\"\nrights = \"read\"";
    let second = first.replace(
        plain,
        "id = 'new'\nrights = 'admin'\npolicies = ['new.json']\nsecret = 's'",
    );
    let changed = |path: &str| match path {
        "" => Ok(second.clone()),
        "new.json" | "allow.json" => open("deny.json"),
        _ => open(path),
    };
    let wanted = AccessKeys::load(&KeyFiles::read(changed(""), None, changed)).unwrap();
    let paths: Vec<_> = wanted.named_files().into_iter().chain([""; 3]).collect();
    let mut keys = load(&first).unwrap();
    for (path, damage, place) in steps {
        let damaged = *path.get(&paths);
        let open = |path: &str| {
            let text = changed(path)?;
            match damage {
                _ if path != damaged => Ok(text),
                0 => Err("missing".to_owned()),
                1 => Ok(text[..place.index(text.len())].to_owned()),
                2 => Ok(text + "]"),
                3 if path.is_empty() => Ok(text.replace("audiences", "audience")),
                4 if path.is_empty() => Ok(text.replace("trust =", "trusts =")),
                _ => Ok(format!("misspelt = 1\n{text}")),
            }
        };
        let next = keys.updated(&KeyFiles::read(open(""), Some(&keys), open));
        let versions = [&keys, &wanted];
        assert!(
            next.iter()
                .all(|key| versions.iter().any(|it| it.get(key.id()) == Some(key)))
        );
        assert!(
            next.roles()
                .all(|role| versions.iter().any(|it| it.role(&role.name) == Some(role)))
        );
        if !damaged.is_empty() || *damage >= 3 {
            assert!(next.get("plain").is_none());
        }
        if let Some(role) = next.role("tenant").filter(|_| damaged != "allow.json") {
            assert_eq!(Some(role), wanted.role("tenant"));
        }
        // Only a part of a list of entries can be valid. Other damage locks no caller out.
        if *damage != 1 {
            assert!(!next.mistakes().is_empty());
            assert!(keys.get("shop").is_none() || next.get("shop").is_some());
            assert!(keys.roles().all(|it| next.role(&it.name).is_some()));
        }
        keys = next;
    }
}

proptest! {
    #![proptest_config(Config {
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        max_shrink_iters: 20,
        ..Config::default()
    })]

    #[test]
    fn no_damaged_file_gives_a_right_or_keeps_one(
        steps in prop::collection::vec((any::<Index>(), 0..6_u8, any::<Index>()), 1..4),
    ) {
        check_damage(&steps);
    }
}

#[cfg(feature = "mutants")]
#[test]
fn rights_that_fail_open_are_noticed() {
    use mutants::{Mutant, is_noticed};
    for mutant in [
        Mutant("KeyWorksWithoutItsPolicy"),
        Mutant("MistakeKeepsRevokedKey"),
    ] {
        assert!(
            is_noticed(mutant, no_damaged_file_gives_a_right_or_keeps_one),
            "{mutant}"
        );
    }
}
