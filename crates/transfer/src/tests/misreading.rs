//! Input that has another meaning than it seems to have.

use super::*;

/// The items and the warnings.
fn read_all(text: &str) -> (String, String) {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, text).unwrap();
    let mut log = Log::default();
    let input = Input::find(&[file.path().to_owned()]).unwrap();
    input.read(&into("t"), &mut log).unwrap();
    (log.0.join(" "), log.1.join("\n"))
}

#[test]
fn an_object_of_an_sdk_without_a_type_stays_a_map_and_gets_one_warning() {
    for (value, expected) in [
        (r#"{"type":"Buffer","data":[0,17]}"#, "a binary value"),
        (r#"[{"deep":{"0":0,"1":17}}]"#, "a binary value"),
        (
            r#"{"wrapperName":"Set","values":[1],"type":"Number"}"#,
            "a set",
        ),
        (r#"{"N":"1"}"#, "a value with a type"),
        (r#"{"S":"a","L":[],"IsLSet":false}"#, "a value with a type"),
        (r#"{"type":"Buffer","data":[256]}"#, ""),
        (r#"{"n":1}"#, ""),
        (r#"{"S":3}"#, ""),
        ("{}", ""),
    ] {
        let text = format!("{{\"id\":\"a\",\"v\":{value}}}\n").repeat(2);
        let (items, warnings) = read_all(&text);
        assert!(items.contains(r#"{"M":"#), "{items}");
        assert_eq!(warnings.lines().count(), usize::from(!expected.is_empty()));
        let named = format!("line 1: attribute `v` has an object that looks like {expected}");
        assert!(
            expected.is_empty() || warnings.contains(&named),
            "{warnings}"
        );
    }
}

#[test]
fn a_value_of_an_sdk_with_a_type_is_accepted_if_it_has_one_meaning() {
    const UNSET: &str = r#""S":null,"SS":[],"L":[],"M":{ },"BOOL":false,"NULL":false"#;
    for (value, expected) in [
        (
            r#"{"B":{"type":"Buffer","data":[0,17,254]}}"#,
            r#"{"B":"ABH+"}"#,
        ),
        (
            r#"{"BS":[{"0":0},[1],"Ag=="]}"#,
            r#"{"BS":["AA==","AQ==","Ag=="]}"#,
        ),
        (r#"{"NS":[1.50,"2"]}"#, r#"{"NS":["1.50","2"]}"#),
        (r#"{"BOOL":"false"}"#, r#"{"BOOL":false}"#),
        (r#"{"l":[{"nULLValue":true}]}"#, r#"{"L":[{"NULL":true}]}"#),
        (r#"{UNSET,"N":"1","IsLSet":false}"#, r#"{"N":"1"}"#),
        (r#"{UNSET,"IsBOOLSet":true}"#, r#"{"BOOL":false}"#),
        (r#"{UNSET,"IsMSet":true}"#, r#"{"M":{}}"#),
        (r#"{"N":"1","L":[]}"#, "no value with one type"),
        (r#"{"n":5,"s":false,"b":null}"#, "no value with one type"),
        ("{UNSET}", "no value with one type"),
        (r#"{UNSET,"N":"1","IsLSet":true}"#, "no value with one type"),
        (r#"{"B":{}}"#, "no valid JSON string"),
        (r#"{"B":[-1]}"#, "no valid JSON string"),
        (r#"{"BS":[[0],"AA=="]}"#, "twice"),
    ] {
        let value = value.replace("UNSET", UNSET);
        let found = read(&format!(r#"{{"id":{{"S":"a"}},"v":{value}}}"#), &into("t"));
        assert!(found.contains(expected), "{value}: {found}");
    }
}

#[test]
fn only_a_file_that_looks_like_csv_gets_that_advice() {
    let sheet = format!("PK\x03\x04{}[Content_Types].xml", "\0".repeat(26));
    let unknown = "no JSON object or array";
    for (name, text, ending) in [
        ("a", "id;price (N)\na;1", "--format csv"),
        ("a.CSV", "id\na", "--format csv"),
        ("a", "pk\x03{\"s\":\"a\"}\x02", "export the table again"),
        ("a", &sheet, "save it as CSV"),
        ("a.csv", "PAR1\x15\x04,", unknown),
        ("a", "<row a=\"1\", b=\"2\"/>", unknown),
        ("a", "INSERT INTO t (a, b) VALUES (1, 2)", unknown),
        ("a", "Dear Ada, hello.\nThe table follows.", unknown),
    ] {
        let found = read_folder(&[(name, text.into())], &into("t"));
        assert!(found.ends_with(ending), "{text}: {found}");
    }
}

#[test]
fn plain_json_has_tags_for_sets_and_binary_values() {
    for (text, expected) in [
        (
            r#"{"id":"a","v":[{ "$NS": [1.5]},{"$B":"aGk="}]}"#,
            r#"{"id":{"S":"a"},"v":{"L":[{"NS":["1.5"]},{"B":"aGk="}]}}"#,
        ),
        (r#"{"id":{"$B":"aGk="}}"#, r#"{"id":{"B":"aGk="}}"#),
        (
            r#"{"id":"a","v":{"$M":{"$SS":1}}}"#,
            r#"{"id":{"S":"a"},"v":{"M":{"$SS":{"N":"1"}}}}"#,
        ),
        (r#"{"$M":{"$B":"a"}}"#, r#"{"$B":{"S":"a"}}"#),
        (r#"{"$M":{"S":"a"}}"#, r#"{"$M":{"S":"a"}}"#),
        (
            r#"{"id":{"M":{"$B":{"S":"a"}}}}"#,
            r#"{"id":{"M":{"$B":{"S":"a"}}}}"#,
        ),
    ] {
        assert_eq!(Item::parse(text).unwrap().json, expected);
    }
}

#[test]
fn an_attribute_with_the_name_of_a_request_makes_no_batch_of_a_scan() {
    let item = r#"{"id":{"S":"a"},"PutRequest":{"M":{"Item":{"S":"b"}}}}"#;
    let (items, _) = read_all(&format!(r#"{{"Items":[{item}]}}"#));
    assert_eq!(items, format!("t {item}"));
}

#[test]
fn an_item_must_fit_the_indexes_that_exist() {
    let schema = Schema::of(&json!({
        "AttributeDefinitions": [
            {"AttributeName": "shelf", "AttributeType": "S"},
            {"AttributeName": "year", "AttributeType": "N"},
        ],
        "GlobalSecondaryIndexes": [{"KeySchema": [{"AttributeName": "shelf", "KeyType": "HASH"}]}],
        "VectorIndexes": [{
            "VectorAttribute": {"AttributeName": "taste"},
            "Dimensions": 2,
            "SearchSchema": [{"AttributeName": "year"}],
        }],
    }));
    let fitting = Item::parse(r#"{"shelf":"a","taste":[1,2],"year":5}"#).unwrap();
    assert_eq!(schema.check_indexes(&fitting), Ok(()));
    for (text, expected) in [
        (r#"{"shelf":1}"#, "`shelf` has the type N, not S"),
        (r#"{"year":"x"}"#, "`year` has the type S, not N"),
        (r#"{"taste":[1]}"#, "a list of 2 numbers"),
        (r#"{"taste":[1,"2"]}"#, "a list of 2 numbers"),
    ] {
        let item = Item::parse(text).unwrap();
        let problem = schema.check_indexes(&item).unwrap_err();
        assert!(problem.contains(expected), "{problem}");
        let earlier = schema.clone().before_global_indexes();
        assert_eq!(earlier.check_indexes(&item), Ok(()));
    }
}
