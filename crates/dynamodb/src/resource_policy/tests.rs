use model::{Stream, TableId};

use super::*;

const ARN: &str = "arn:aws:dynamodb:us-east-1:000000000000:table/people";
const NOT_FOUND: &str = "Resource-based policy not found for the provided ResourceArn: ";
const STREAM_ID: u64 = 1_000_000_000_000;

fn table() -> Table {
    let mut table = Table::new(TableId(1), "people".parse().unwrap(), Vec::new());
    table.features.streams.push(Stream {
        id: STREAM_ID,
        old_image: false,
        new_image: false,
        disabled: None,
        shard_age_millis: None,
    });
    table
}

/// A policy of one statement, with these members added or replaced.
fn policy(changes: &Value) -> String {
    let mut statement = json!({
        "Effect": "Allow",
        "Principal": {"AWS": ["111122223333"]},
        "Action": ["dynamodb:GetItem"],
        "Resource": [ARN],
    });
    merge(&mut statement, changes);
    serde_json::to_string_pretty(&json!({ "Statement": statement })).unwrap()
}

/// A request with a policy is a put. Returns the revision's id in the response.
fn change(table: &mut Table, mut request: Value, now_millis: u64) -> Result<Value, Error> {
    if request["ResourceArn"].is_null() {
        request["ResourceArn"] = ARN.into();
    }
    let text = request.to_string();
    let json = Json::parse(text.as_bytes()).unwrap();
    let change = match request.get("Policy") {
        Some(_) => ChangePolicy::put(&json)?,
        None => ChangePolicy::delete(&json)?,
    };
    let old = table.clone();
    change.apply(table, now_millis)?;
    let response: Value = change.response(&old, table, now_millis)?.parse().unwrap();
    Ok(response["RevisionId"].clone())
}

fn read(table: &Table, arn: &str) -> Result<Value, Error> {
    let text = json!({ "ResourceArn": arn }).to_string();
    let resource = Resource::parse(&Json::parse(text.as_bytes()).unwrap())?;
    Ok(get(&resource, arn, table, 1)?.parse().unwrap())
}

#[test]
fn a_policy_is_returned_in_canonical_form() {
    let mut table = table();
    let condition = json!({"Sid": "a", "Condition": {"Bool": {"aws:SecureTransport": ["true"]}}});
    change(&mut table, json!({"Policy": policy(&condition)}), 7).unwrap();
    let expected = concat!(
        r#"{"Version":"2008-10-17","Statement":[{"Sid":"a","Effect":"Allow","#,
        r#""Principal":{"AWS":"arn:aws:iam::111122223333:root"},"Action":"dynamodb:GetItem","#,
        r#""Resource":"arn:aws:dynamodb:us-east-1:000000000000:table/people","#,
        r#""Condition":{"Bool":{"aws:SecureTransport":"true"}}}]}"#,
    );
    let response = json!({"Policy": expected, "RevisionId": "7"});
    assert_eq!(read(&table, ARN), Ok(response));
    let again = change(&mut table, json!({ "Policy": expected }), 8);
    assert_eq!(again, Ok(json!("7")), "an equivalent policy keeps its id");
}

#[test]
fn the_order_of_a_list_makes_no_new_revision() {
    let mut table = table();
    for actions in [
        ["dynamodb:Scan", "dynamodb:Query"],
        ["dynamodb:Query", "dynamodb:Scan"],
    ] {
        let request = json!({"Policy": policy(&json!({ "Action": actions }))});
        assert_eq!(change(&mut table, request, 5), Ok(json!("5")));
    }
}

#[test]
fn ids_grow_even_if_the_clock_does_not() {
    let mut table = table();
    let put = |sid: &str| json!({"Policy": policy(&json!({ "Sid": sid }))});
    for (request, id) in [
        (put("a"), json!("5")),
        (put("b"), json!("6")),
        (json!({}), json!("6")),
        (json!({}), Value::Null),
        (put("b"), json!("8")),
    ] {
        assert_eq!(change(&mut table, request, 5), Ok(id));
    }
}

#[test]
fn an_expected_revision_must_be_the_present_one() {
    let mut table = table();
    let put = |id: &str| json!({"Policy": policy(&json!({})), EXPECTED: id});
    let wrong = "Requested update for policy with revision id 4, but the policy associated to \
                 target table people has revision id 5.";
    let present = "Requested policy update expecting none to be present for table people, but a \
                   policy exists with revision id 5.";
    let absent = "Requested update for policy with revision id 4, but table people has no \
                  associated policy.";
    for (request, refusal) in [
        (put("4"), Some(absent)),
        (json!({EXPECTED: "4"}), Some(absent)),
        (put(NO_POLICY), None),
        (put(NO_POLICY), Some(present)),
        (put("4"), Some(wrong)),
        (json!({EXPECTED: "4"}), Some(wrong)),
        (put("5"), None),
        (json!({EXPECTED: "5"}), None),
    ] {
        let expected =
            refusal.map(|it| Error::new(Exception::PolicyNotFound, NOT_FOUND.to_owned() + it));
        assert_eq!(change(&mut table, request, 5).err(), expected);
    }
    assert!(!has_any(&table.settings));
}

#[test]
fn a_stream_has_its_own_policy() {
    let mut table = table();
    let stream = format!("{ARN}/stream/2001-09-09T01:46:40.000");
    let text = policy(&json!({"Action": "dynamodb:GetRecords"}));
    change(
        &mut table,
        json!({"ResourceArn": stream, "Policy": text}),
        5,
    )
    .unwrap();
    assert_eq!(read(&table, &stream).unwrap()["RevisionId"], "5");
    assert_eq!(read(&table, ARN), Err(not_found(ARN)));
    assert!(has_any(&table.settings));
    let other = read(&table, &stream.replace("2001", "2002")).unwrap_err();
    assert_eq!(other.exception, Exception::ResourceNotFound);
}

#[test]
fn mistakes_are_refused_and_change_nothing() {
    let with = |changes: Value| json!({"Policy": policy(&changes)});
    let text = |text: &str| json!({ "Policy": text });
    let streams =
        json!({"Action": ["dynamodb:GetRecords", "dynamodb:Query", "dynamodb:DescribeStream"]});
    for (request, expected) in [
        (
            text(&(policy(&json!({})) + &" ".repeat(20_480))),
            "Maximum policy size of 20480 bytes",
        ),
        (
            text("{"),
            "Invalid policy document: This policy contains invalid Json",
        ),
        (text(&"[".repeat(20_000)), "invalid Json"),
        (
            text("{}"),
            "Could not parse the policy: Statement is empty!",
        ),
        (text(r#"{"Version":"1"}"#), "valid version"),
        (
            with(json!({"Resource": null})),
            "Missing required field Resource",
        ),
        (with(json!({"Action": []})), "Missing required field Action"),
        (
            with(json!({"Principal": null})),
            "Missing required field Principal",
        ),
        (
            with(json!({"NotAction": "dynamodb:Scan"})),
            "both Action and NotAction",
        ),
        (with(json!({"Effect": "Maybe"})), "Could not parse"),
        (with(json!({"Actions": "*"})), "Could not parse"),
        (
            with(streams),
            r#"names are invalid: "dynamodb:GetRecords", "dynamodb:DescribeStream""#,
        ),
        (
            with(json!({"Action": "s3:GetObject"})),
            r#"invalid: "s3:GetObject""#,
        ),
        (
            with(json!({"Principal": {"AWS": "someone"}})),
            "Invalid principal in policy document.",
        ),
        (with(json!({"Principal": "*"})), "allows everyone"),
        (with(json!({"Principal": {"AWS": "*"}})), "allows everyone"),
        (
            json!({"ResourceArn": format!("{ARN}/index/by-name")}),
            "only table or stream is accepted",
        ),
    ] {
        let mut changed = table();
        let error = change(&mut changed, request, 5).unwrap_err();
        assert_eq!(error.exception, Exception::Validation);
        assert!(error.message.contains(expected), "{expected}: {error}");
        assert_eq!(changed, table());
    }
}

#[test]
fn a_policy_that_locks_its_author_out_needs_a_confirmation() {
    let insecure = json!({"Bool": {"aws:SecureTransport": false}});
    for (changes, locks_out) in [
        (json!({}), true),
        (
            json!({"Principal": {"AWS": "000000000000"}, "Resource": "*"}),
            true,
        ),
        (
            json!({"Action": null, "NotAction": "dynamodb:GetItem"}),
            true,
        ),
        (json!({"Principal": {"AWS": "111122223333"}}), false),
        (json!({"Action": "dynamodb:Delete*"}), false),
        (json!({"Resource": format!("{ARN}-2")}), false),
        (json!({ "Condition": insecure }), false),
    ] {
        let mut denial = json!({"Effect": "Deny", "Principal": "*", "Action": "dynamodb:Put*"});
        for (name, value) in changes.as_object().unwrap() {
            denial[name] = value.clone();
        }
        let mut request = json!({"Policy": policy(&denial)});
        let refusal = change(&mut table(), request.clone(), 5).err();
        let expected = locks_out.then_some(Exception::AccessDenied);
        assert_eq!(refusal.map(|it| it.exception), expected, "{changes}");
        request["ConfirmRemoveSelfResourceAccess"] = true.into();
        assert_eq!(change(&mut table(), request, 5), Ok(json!("5")));
    }
}
