use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::RngSeed;

use super::*;
use crate::Who;
use crate::context::Facts;
use crate::pattern::{Pattern, Syntax};

fn pattern(text: &str) -> Pattern {
    let syntax = Syntax {
        wildcards: true,
        variables: true,
    };
    Pattern::parse(text, syntax).unwrap()
}

/// The definition of wildcards, in exponential time.
fn matches_by_definition(pattern: &[char], text: &[char]) -> bool {
    match pattern {
        [] => text.is_empty(),
        ['*', rest @ ..] => (0..=text.len()).any(|at| matches_by_definition(rest, &text[at..])),
        [wanted, rest @ ..] => text.split_first().is_some_and(|(first, text)| {
            (*wanted == '?' || wanted == first) && matches_by_definition(rest, text)
        }),
    }
}

#[rustfmt::skip]
const SPLINTERS: &[&str] = &[
    "", "*", "?", "${", "}", "${aws:username}", ", '", "'", ":", "/", "ä", "İ", "\\n", "\\ud800", "\"", "[",
    "{", ",", "Not", "IfExists", "arn:", "-", ".", "e", "0", "99999999999999999999", "\u{feff}",
];

fn sample(kind: Kind) -> String {
    let mut statement = json!({"Effect": "Allow", "Action": ["dynamodb:Get*", "sts:*"], "Condition": {
        "ForAllValues:StringLike": {"dynamodb:LeadingKeys": "${aws:username, 'a'}#*b?*", "a.b:sub": "a"},
        "NumericNotEquals": {"aws:userid": "-1.5e3"},
        "DateNotEquals": {"aws:userid": "2030-01-01T00:00:00Z"},
        "NotIpAddress": {"aws:userid": "10.0.0.0/8"},
        "ArnNotLike": {"aws:userid": "arn:aws:iam::1:user/*"},
        "StringNotEqualsIgnoreCase": {"aws:userid": "a"},
    }});
    match kind {
        Kind::Identity => statement["Resource"] = json!("arn:aws:dynamodb:*:1:table/*"),
        Kind::Trust => statement["Principal"] = json!({"AWS": "*", "Federated": "a.b"}),
    }
    document(&statement)
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 2000,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn wildcards_match_as_defined(wanted in "[aä/*?]{0,7}", text in "[aä/]{0,7}") {
        let chars = |it: &str| it.chars().collect::<Vec<_>>();
        let expected = matches_by_definition(&chars(&wanted), &chars(&text));
        prop_assert_eq!(pattern(&wanted).matches(&text, Facts::NONE), expected);
    }

    #[test]
    fn a_damaged_policy_is_refused_in_one_line_or_decides(
        kind in select(&[Kind::Identity, Kind::Trust][..]),
        is_deny: bool,
        edits in prop::collection::vec((any::<Index>(), 0..3_usize, select(SPLINTERS)), 0..3),
        value in prop::collection::vec(select(SPLINTERS), 0..4),
    ) {
        let effect = if is_deny { "Deny" } else { "Allow" };
        let mut chars: Vec<char> = sample(kind).replace("Allow", effect).chars().collect();
        for (at, removed, inserted) in edits {
            let at = at.index(chars.len() - removed);
            chars.splice(at..at + removed, inserted.chars());
        }
        let policy = Policy::parse("a", &String::from_iter(chars), kind);
        match policy.and_then(|it| Policies::new(vec![Arc::new(it)], &Scope::default())) {
            Err(error) => prop_assert!(!error.to_string().contains(char::is_control)),
            Ok(policies) => {
                let value = value.concat();
                let context = context(&[("aws:userid", &[&value]), ("aws:username", &[&value])]);
                let is_allowed = allows(&policies, GET, TABLE, &context);
                // The steps that know less must not contradict the decision.
                prop_assert!(!is_allowed || policies.may_allow(&request(GET, TABLE, &[])));
                let decision = policies.decide(&request(GET, TABLE, &[&context]));
                let may_deny = policies.may_deny(&[GET], &[TABLE.to_owned()], &[&context], false).is_some();
                prop_assert!(may_deny || !matches!(decision, Decision::Deny(_)));
                let trust = policies.trusts(Who::Issuer("a.b"), "sts:TagSession", &[&context]);
                prop_assert!(kind == Kind::Trust || trust == Decision::Nothing);
            }
        }
    }
}

/// A matcher that goes back would never finish these.
#[test]
fn many_stars_and_long_texts_are_matched() {
    let text = "a".repeat(1_000_000);
    let half = &text[..100_000];
    for wanted in [
        "*a".repeat(50_000) + "*b*",
        format!("*{half}b*"),
        format!("*{half}b"),
    ] {
        let pattern = pattern(&wanted);
        assert!(!pattern.matches(&text, Facts::NONE));
        assert!(pattern.matches(&format!("{text}b"), Facts::NONE));
    }
}
