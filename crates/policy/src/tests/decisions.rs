use super::*;

fn arn(resource: &str) -> String {
    format!("arn:aws:dynamodb:*:*:{resource}")
}

#[test]
pub(super) fn a_deny_in_any_policy_wins_and_is_named() {
    let deny = statement(
        "Deny",
        &json!({"Sid": "Keep", "Action": "dynamodb:Delete*"}),
    );
    let foreign = statement("Allow", &json!({"Action": "s3:*"}));
    let all = [statement("Allow", &json!({})), json!([foreign, deny])];
    let all = all.iter().map(|it| Arc::new(parse(it))).collect();
    let policies = Policies::new(all, &Scope::default()).unwrap();
    let decide = |action| match policies.decide(&request(action, TABLE, &[])) {
        Decision::Allow(source) => format!("allow {source}"),
        Decision::Deny(source) => format!("deny {source}"),
        Decision::Nothing => String::new(),
    };
    assert_eq!(decide(GET), "allow shop.json, statement 1");
    assert_eq!(
        decide("dynamodb:DeleteItem"),
        "deny shop.json, statement 2 (Keep)"
    );
    assert_eq!(decide("sts:AssumeRole"), "");
}

#[test]
fn actions_ignore_case_and_take_wildcards() {
    for (pattern, action, expected) in [
        ("*", GET, true),
        ("DynamoDB:getitem", GET, true),
        ("dynamodb:*Item", GET, true),
        ("dynamodb:?etItem", GET, true),
        ("dynamodb:Get", GET, false),
        (GET, "dynamodb:BatchGetItem", false),
        ("dax:GetItem", GET, false),
        ("lambda:*Mapping", "lambda:CreateEventSourceMapping", true),
        ("sts:Assume*", "sts:AssumeRole", true),
        ("dynamodb:*", "sts:AssumeRole", false),
    ] {
        for (element, expected) in [("Action", expected), ("NotAction", !expected)] {
            let policies = policies(&statement("Allow", &json!({element: pattern})));
            let found = allows(&policies, action, "*", &Context::default());
            assert_eq!(found, expected, "{element} {pattern} {action}");
        }
    }
}

#[test]
fn resources_match_field_by_field() {
    let index = format!("{TABLE}/index/by-day");
    let stream = format!("{TABLE}/stream/2030-01-01T00:00:00.000");
    let role = "arn:aws:iam::000000000000:role/tenant";
    let mapping = "arn:aws:lambda:local:000000000000:event-source-mapping:1";
    for (pattern, resource, expected) in [
        (arn("table/orders"), TABLE, true),
        (arn("table/Orders"), TABLE, false),
        (arn("table/orders"), &index, false),
        (arn("table/ord*"), &index, true),
        (arn("table/orders/*"), TABLE, false),
        (arn("table/*/stream/2030-01-01T00:00:00.000"), &stream, true),
        (arn("00.000"), &stream, false),
        (arn("table/${aws:username}"), TABLE, true),
        (arn("table/${aws:userid, 'mail'}*"), TABLE, false),
        (arn("*"), "*", false),
        ("arn:aws:dynamodb:*".into(), TABLE, true),
        ("arn:aws:dynamodb:::table/orders".into(), TABLE, false),
        ("arn:aws:dax:*:*:table/orders".into(), TABLE, false),
        ("arn:aws:iam::*:role/ten*".into(), role, true),
        ("arn:aws:iam:eu-west-1:*:role/*".into(), role, false),
        (
            "arn:aws:lambda:*:*:event-source-mapping:*".into(),
            mapping,
            true,
        ),
    ] {
        for (element, expected) in [("Resource", expected), ("NotResource", !expected)] {
            let policies = policies(&statement(
                "Allow",
                &json!({"Action": "*", element: pattern}),
            ));
            let found = allows(
                &policies,
                GET,
                resource,
                &context(&[("aws:username", &["orders"])]),
            );
            assert_eq!(found, expected, "{element} {pattern} {resource}");
        }
    }
}

#[test]
fn a_resource_whose_variable_has_no_value_never_allows() {
    for (element, denies) in [("Resource", false), ("NotResource", true)] {
        let elements = json!({element: arn("table/${aws:userid}*")});
        let allow = policies(&statement("Allow", &elements));
        assert!(
            !allows(&allow, GET, TABLE, &Context::default()),
            "{element}"
        );
        let deny = policies(&statement("Deny", &elements));
        assert_eq!(
            deny.decide(&request(GET, TABLE, &[])) != Decision::Nothing,
            denies
        );
    }
}

#[test]
fn accounts_and_regions_are_exact_only_where_the_scope_has_them() {
    let load = |places: &[&str], account: Option<&str>, region: Option<&str>| {
        let arns: Vec<_> = (places
            .iter()
            .map(|it| format!("arn:aws:dynamodb:{it}:table/*")))
        .collect();
        let foreign = json!({"Action": "*", "Resource": "arn:aws:lambda:x:9:function:f"});
        let all = [json!({"Resource": arns}), foreign].map(|it| statement("Allow", &it));
        let scope = Scope {
            account: account.map(str::to_owned),
            region: region.map(str::to_owned),
        };
        let policies = Policies::new(vec![Arc::new(parse(&json!(all)))], &scope);
        let table = format!(
            "arn:aws:dynamodb:{}:{}:table/t",
            scope.region(),
            scope.account()
        );
        let policies = policies.map_err(|it| it.to_string());
        policies.map(|it| allows(&it, GET, &table, &Context::default()))
    };
    assert_eq!(load(&["eu-1:1"], None, None), Ok(true));
    assert_eq!(load(&["eu-*:1", "eu-1:1", "*:*"], None, None), Ok(true));
    assert_eq!(load(&["eu-1:1"], Some("2"), None), Ok(false));
    assert_eq!(load(&["eu-1:1"], None, Some("us-1")), Ok(false));
    assert_eq!(
        load(&["eu-1:1", "us-1:2"], Some("2"), Some("us-1")),
        Ok(true)
    );
    assert_eq!(
        load(&["eu-1:1", "us-1:2"], Some("1"), Some("us-1")),
        Ok(false)
    );
    assert_eq!(
        load(&["*:1", "*:2"], None, Some("us-1")).unwrap_err(),
        "shop.json, statement 1: the policies name several accounts: `2` here, and `1` in \
         shop.json, statement 1; set `account` in the file of keys"
    );
    for places in [
        ["eu-1:1", "us-1:1"],
        ["eu-*:1", "us-1:1"],
        ["eu-*:1", "us-*:1"],
    ] {
        let error = load(&places, Some("1"), None).unwrap_err();
        assert!(error.contains("several regions"), "{error}");
    }
}

#[test]
pub(super) fn a_condition_on_items_never_allows_all_items() {
    for (key, value, expected) in [
        ("dynamodb:LeadingKeys", "a", false),
        ("dynamodb:Attributes", "a", false),
        ("dynamodb:Select", "COUNT", false),
        ("aws:ResourceTag/a", "${dynamodb:LeadingKeys}", false),
        ("dynamodb:EnclosingOperation", "a", true),
        ("aws:ResourceTag/a", "a", true),
    ] {
        let condition = json!({"Condition": {"ForAllValues:StringEquals": {key: value}}});
        let policies = policies(&statement("Allow", &condition));
        let mut request = request("dynamodb:GetRecords", TABLE, &[]);
        assert!(matches!(policies.decide(&request), Decision::Allow(_)));
        request.all_items = true;
        assert_eq!(
            policies.decide(&request) != Decision::Nothing,
            expected,
            "{key}"
        );
        assert_eq!(policies.may_allow(&request), expected, "{key}");
    }
}

#[test]
fn the_first_step_refuses_only_by_what_it_knows() {
    let equals = |key: &str, value: &str| json!({"Condition": {"StringEquals": {key: value}}});
    let context = context(&[("aws:username", &["shop"])]);
    for (elements, expected) in [
        (equals("aws:ResourceTag/team", "a"), true),
        (equals("aws:username", "${aws:ResourceTag/owner}"), true),
        (equals("aws:username", "shop"), true),
        (equals("aws:username", "other"), false),
        (json!({"Action": "dynamodb:PutItem"}), false),
        (json!({"Resource": arn("table/${aws:username}")}), false),
        (json!({"Resource": arn("table/${aws:ResourceTag/a}")}), true),
        (
            json!({"NotResource": arn("table/${aws:ResourceTag/a, 'orders'}")}),
            true,
        ),
    ] {
        let policies = policies(&statement("Allow", &elements));
        let found = policies.may_allow(&request(GET, TABLE, &[&context]));
        assert_eq!(found, expected, "{elements}");
    }
    let only_deny = policies(&statement("Deny", &json!({})));
    assert!(!only_deny.may_allow(&request(GET, TABLE, &[])));
}

#[test]
fn a_deny_that_can_hide_items_is_found() {
    let equals = |key: &str, value: &str| json!({"Condition": {"StringEquals": {key: value}}});
    let context = context(&[("aws:username", &["shop"])]);
    for (elements, expected) in [
        (equals("dynamodb:LeadingKeys", "secret"), true),
        (equals("aws:username", "shop"), true),
        (equals("aws:username", "other"), false),
        (equals("aws:ResourceTag/team", "a"), false),
        (json!({"Action": "dynamodb:PutItem"}), false),
        (json!({"NotAction": GET}), true),
        (json!({"Resource": arn("table/orders")}), true),
        (json!({"Resource": arn("table/orders/index/by-day")}), true),
        (json!({"Resource": arn("table/*/index/by-???")}), true),
        (json!({"Resource": arn("table/*/index/missing")}), false),
        (json!({"Resource": arn("table/*-secret")}), true),
        (json!({"Resource": arn("table/orders/index/")}), false),
        (json!({"Resource": arn("table/other/index/*")}), false),
        (json!({"Resource": arn("table/*/backup/*")}), false),
        (json!({"NotResource": arn("table/orders")}), true),
        (json!({"NotResource": arn("table/orders/*")}), true),
        (json!({"NotResource": arn("table/orders*")}), false),
        (
            json!({"NotResource": [TABLE, arn("table/*/index/*")]}),
            false,
        ),
    ] {
        let policies = policies(&json!([
            statement("Allow", &json!({})),
            statement("Deny", &elements)
        ]));
        let resources = ["", "/index/by-day", "/index/by-secret"].map(|it| format!("{TABLE}{it}"));
        let found = policies.may_deny(&[GET, "dynamodb:Query"], &resources, &[&context], false);
        assert_eq!(found.is_some(), expected, "{elements}");
    }
}

#[test]
fn a_key_is_read_wherever_it_stands_and_however_it_is_spelt() {
    let text = r#"{"Version": "2012-10-17", "Statement": [{
        "Effect": "Allow", "Action": "dynamodb:*",
        "NotResource": "arn:aws:dynamodb:*:*:table/${AWS:epochtime}",
        "Condition": {"ArnLike": {"dynamodb:firstpartitionkeyvalues": "arn:${aws:SourceIp}"}}
    }, {
        "Effect": "Deny", "Action": "dynamodb:*", "Resource": "*",
        "Condition": {"StringEquals": {"AWS:resourcetag/a": "${dynamodb:Select, 'x'}"}}
    }]}"#;
    let policy = crate::Policy::parse("p.json", text, crate::Kind::Identity).unwrap();
    let policies = crate::Policies::new(vec![policy.into()], &crate::Scope::default()).unwrap();
    for (name, is_read) in [
        ("aws:EpochTime", true),
        ("dynamodb:LeadingKeys", true),
        ("aws:SourceIp", true),
        ("aws:ResourceTag/", true),
        ("dynamodb:Select", true),
        ("on no list", true),
        ("aws:CurrentTime", false),
        ("aws:RequestTag/", false),
        ("dynamodb:Attributes", false),
    ] {
        assert_eq!(policies.may_read(name), is_read, "{name}");
    }
}
