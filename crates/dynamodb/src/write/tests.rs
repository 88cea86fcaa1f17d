use bytes::Bytes;
use items::Kind;
use model::Key;

use super::*;
use crate::Exception;
use crate::key::tests::{hash, hash_range, item};

const COUNTED: &str = "1 validation error detected: ";

type Parse = fn(&Json<'_>) -> Result<WriteItem, Error>;

/// The operations with a request that has only the required members, without the closing brace.
const OPERATIONS: [(Parse, &str); 3] = [
    (
        WriteItem::put,
        r#"{"TableName":"abc","Item":{"p":{"S":"a"}}"#,
    ),
    (
        WriteItem::update,
        r#"{"TableName":"abc","Key":{"p":{"S":"a"}}"#,
    ),
    (
        WriteItem::delete,
        r#"{"TableName":"abc","Key":{"p":{"S":"a"}}"#,
    ),
];

fn parse(parse: Parse, request: &str) -> Result<WriteItem, Error> {
    let operation = Some(crate::OperationName::PutItem);
    parse(&Json::request(request.as_bytes(), operation, |_| Ok(())).unwrap())
}

/// The operation with these members besides the required ones.
fn with(operation: usize, members: &str) -> Result<WriteItem, Error> {
    let (operation, required) = OPERATIONS[operation];
    parse(operation, &format!("{required},{members}}}"))
}

fn text(body: Vec<u8>) -> String {
    String::from_utf8(body).unwrap()
}

#[test]
fn writes_without_options() {
    let item = item(r#"{"p":{"S":"a"}}"#).into_bytes();
    let program = Program::default();
    let update = Update {
        key: item.clone(),
        program,
    };
    let actions = [Action::Put(item), Action::Update(update), Action::Delete];
    for ((operation, required), action) in OPERATIONS.into_iter().zip(actions) {
        let write = parse(operation, &format!("{required}}}")).unwrap();
        assert_eq!(write.table.as_str(), "abc");
        let key = Key::new(Bytes::from_static(b"a")).unwrap();
        let expected = Write::new(key, action, Condition::Always);
        assert!(write.write(&hash()) == Ok(expected));
        assert_eq!(text(write.response(None, None)), "{}");
    }
}

#[test]
fn required_members_and_their_types() {
    for (operation, _) in OPERATIONS {
        for missing in ["{}", r#"{"TableName":"abc"}"#] {
            let error = parse(operation, missing).unwrap_err();
            assert!(
                error.message.ends_with("Member must not be null"),
                "{error}"
            );
            assert!(
                error.message.starts_with(&format!("{COUNTED}Value ")),
                "{error}"
            );
        }
    }
    for operation in 0..3 {
        for wrong in [
            r#""TableName":1"#,
            r#""Item":1,"Key":1"#,
            r#""Item":[],"Key":[]"#,
            r#""ReturnValues":1"#,
            r#""ReturnConsumedCapacity":true"#,
            r#""ReturnItemCollectionMetrics":{}"#,
            r#""ReturnValuesOnConditionCheckFailure":[]"#,
            r#""ConditionExpression":1"#,
        ] {
            let error = with(operation, wrong).unwrap_err();
            assert_eq!(
                error.exception,
                Exception::Serialization,
                "{wrong}: {error}"
            );
        }
        assert!(with(operation, r#""Unknown":1,"Expected":null"#).is_ok());
    }
    let error = with(1, r#""UpdateExpression":1"#).unwrap_err();
    assert_eq!(error.exception, Exception::Serialization);
}

#[test]
fn validation_errors_are_counted_once() {
    for operation in 0..3 {
        for wrong in [
            r#""TableName":"a!b""#,
            r#""Item":{"p":{"SS":[]}},"Key":{"p":{"SS":[]}}"#,
            r#""ConditionExpression":"a =""#,
            r#""ReturnValues":"ALL""#,
        ] {
            let error = with(operation, wrong).unwrap_err();
            assert_eq!(error.exception, Exception::Validation);
            assert_eq!(error.message.matches(COUNTED).count(), 1, "{error}");
            assert!(error.message.starts_with(COUNTED), "{error}");
        }
    }
}

#[test]
fn a_value_without_a_type_is_not_counted() {
    let error = with(0, r#""Item":{"p":{}}"#).unwrap_err();
    assert!(error.message.starts_with("Supplied "), "{error}");
}

#[test]
fn return_values() {
    let image = |operation, choice: &str| {
        let write = with(operation, &format!(r#""ReturnValues":"{choice}""#))?;
        let returns = write.write(&hash())?.returns;
        Ok::<_, Error>(returns.map(|returns| returns.image))
    };
    for operation in 0..3 {
        assert_eq!(image(operation, "NONE"), Ok(None));
        assert_eq!(image(operation, "ALL_OLD"), Ok(Some(Image::Old)));
        assert!(image(operation, "all_old").is_err());
    }
    for (choice, expected) in [
        ("ALL_NEW", Image::New),
        ("UPDATED_OLD", Image::UpdatedOld),
        ("UPDATED_NEW", Image::UpdatedNew),
    ] {
        assert_eq!(image(1, choice), Ok(Some(expected)));
        for operation in [0, 2] {
            let message = format!("{COUNTED}ReturnValues can only be ALL_OLD or NONE");
            assert_eq!(image(operation, choice), Err(Error::validation(message)));
        }
    }
    let failed = r#""ReturnValuesOnConditionCheckFailure":"ALL_OLD""#;
    let returns = with(0, failed).unwrap().write(&hash()).unwrap().returns;
    let expected = Returns {
        image: Image::None,
        failed: true,
    };
    assert_eq!(returns, Some(expected));
}

#[test]
fn responses_with_attributes_and_capacity() {
    let written = |bytes, image: Option<&str>| Written {
        version: 1,
        bytes,
        image: image.map(|image| item(image).into_bytes()),
    };
    let all = with(1, r#""ReturnValues":"ALL_OLD""#).unwrap();
    assert_eq!(
        text(all.response(Some(&written(9, Some(r#"{"a":{"S":"\""}}"#))), None)),
        r#"{"Attributes":{"a":{"S":"\""}}}"#
    );
    assert_eq!(text(all.response(Some(&written(9, None)), None)), "{}");
    assert_eq!(
        text(all.response(Some(&written(9, Some("{}"))), None)),
        "{}"
    );

    let capacity = |detail: &str, bytes| {
        let write = with(0, &format!(r#""ReturnConsumedCapacity":"{detail}""#)).unwrap();
        let asked = write.write(&hash()).unwrap().returns.is_some();
        assert_eq!(asked, detail != "NONE");
        text(write.response(asked.then_some(&written(bytes, None)), None))
    };
    assert_eq!(capacity("NONE", 1), "{}");
    for (bytes, units) in [(0, "1.0"), (1024, "1.0"), (1025, "2.0"), (409_600, "400.0")] {
        let expected =
            format!(r#"{{"ConsumedCapacity":{{"TableName":"abc","CapacityUnits":{units}}}}}"#);
        assert_eq!(capacity("TOTAL", bytes), expected);
    }
    assert_eq!(
        capacity("INDEXES", 1),
        r#"{"ConsumedCapacity":{"TableName":"abc","CapacityUnits":1.0,"Table":{"CapacityUnits":1.0}}}"#
    );
}

#[test]
fn whether_the_item_exists_needs_no_program() {
    let condition = |text: &str| {
        let write = with(0, &format!(r#""ConditionExpression":"{text}""#)).unwrap();
        let put = item(r#"{"p":{"S":"a"},"c":{"S":"a"}}"#);
        let write = WriteItem { item: put, ..write };
        write.write(&hash_range(Kind::S)).unwrap().condition
    };
    assert_eq!(condition("attribute_exists(p)"), Condition::Exists);
    assert_eq!(condition("attribute_not_exists(p)"), Condition::NotExists);
    assert_eq!(condition("attribute_not_exists(c)"), Condition::NotExists);
    assert_eq!(condition("NOT attribute_exists(c)"), Condition::NotExists);
    for other in [
        "attribute_not_exists(a)",
        "attribute_exists(p.a)",
        "attribute_exists(p) AND attribute_exists(a)",
    ] {
        assert!(matches!(condition(other), Condition::Holds(_)), "{other}");
    }
}

#[test]
fn old_parameters() {
    let expected = r#""Expected":{"p":{"Exists":false}}"#;
    for operation in 0..3 {
        let write = with(operation, expected).unwrap().write(&hash()).unwrap();
        assert_eq!(write.condition, Condition::NotExists);
    }
    let updates = r#""AttributeUpdates":{"a":{"Value":{"S":"b"}}}"#;
    let update = |members| match with(1, members).unwrap().write(&hash()).unwrap().action {
        Action::Update(update) => update.program,
        _ => panic!("not an update"),
    };
    let expression =
        r#""UpdateExpression":"SET a = :b","ExpressionAttributeValues":{":b":{"S":"b"}}"#;
    assert_eq!(update(updates), update(expression));
    let error = with(1, &format!("{updates},{expression}")).unwrap_err();
    assert!(
        error
            .message
            .starts_with(&format!("{COUNTED}Can not use both")),
        "{error}"
    );
}

#[test]
fn an_update_does_not_change_the_key() {
    for update in [
        r#""UpdateExpression":"REMOVE p""#,
        r#""UpdateExpression":"REMOVE a, p.b""#,
        r#""AttributeUpdates":{"p":{"Value":{"S":"b"}}}"#,
    ] {
        let error = with(1, update).unwrap().write(&hash()).unwrap_err();
        let message = "Cannot update attribute p. This attribute is part of the key";
        assert_eq!(error, Error::invalid_value(message), "{update}");
    }
    assert!(
        with(1, r#""UpdateExpression":"REMOVE c""#)
            .unwrap()
            .write(&hash())
            .is_ok()
    );
}

#[test]
fn an_item_has_at_most_409600_bytes() {
    let put = |length: usize| {
        let value = "v".repeat(length);
        with(
            0,
            &format!(r#""Item":{{"p":{{"S":"a"}},"a":{{"S":"{value}"}}}}"#),
        )
        .map(|_| ())
    };
    let longest = 409_600 - "p".len() - "a".len() - "a".len();
    assert_eq!(put(longest - 1), Ok(()));
    assert_eq!(put(longest), Ok(()));
    let message = format!("{COUNTED}Item size has exceeded the maximum allowed size");
    assert_eq!(put(longest + 1), Err(Error::validation(message)));
}

#[test]
fn an_update_assigns_at_most_409600_bytes() {
    let update = |expression: &str, length: usize| {
        let value = "v".repeat(length);
        let values = format!(r#""ExpressionAttributeValues":{{":v":{{"SS":["{value}"]}}}}"#);
        let update = with(1, &format!(r#""UpdateExpression":"{expression}",{values}"#));
        update.unwrap().write(&hash()).map(|_| ())
    };
    let too_large = Err(Error::update_failed(UpdateError::TooLarge));
    assert_eq!(update("SET abcd = :v", 409_596), Ok(()));
    assert_eq!(update("SET abcd = :v", 409_597), too_large);
    // Each use of a value counts.
    assert_eq!(update("SET a = :v, b = :v", 204_799), Ok(()));
    assert_eq!(update("SET a = :v, b = :v", 204_800), too_large);
    assert_eq!(update("SET a = :v DELETE b :v", 300_000), Ok(()));
}

#[test]
fn some_errors_repeat_the_value() {
    for (members, part) in [
        (r#""TableName":"a b""#, "Value 'a b' at 'tableName'"),
        (r#""TableName":"""#, "greater than or equal to 1"),
        (r#""ReturnValues":"X""#, "Value at 'ReturnValues'"),
        (
            r#""ReturnValues":"X","ReturnConsumedCapacity":"Y""#,
            "2 validation errors detected: Value 'Y'",
        ),
        (
            r#""ConditionExpression":"a = :a","ExpressionAttributeValues":{":a":{"SS":[]}}"#,
            "detected: One or more",
        ),
    ] {
        let error = with(0, members).unwrap_err();
        assert!(error.message.contains(part), "{error}");
    }
}

#[test]
fn only_a_request_with_an_expression_hears_of_its_operand() {
    let legacy = r#""AttributeUpdates":{"a":{"Action":"ADD","Value":{"N":"1"}}}"#;
    let expression = r#""UpdateExpression":"SET a = a + a""#;
    for (update, expected) in [
        (legacy, "Type mismatch for attribute to update"),
        (expression, "An operand in the update expression"),
    ] {
        let request = format!(r#"{{"TableName":"abc","Key":{{}},{update}}}"#);
        let write = WriteItem::update(&Json::parse(request.as_bytes()).unwrap()).unwrap();
        let error = write.explain(Error::update_failed(UpdateError::WrongType));
        assert!(error.message.starts_with(expected), "{error}");
    }
}
