use items::program::{Op, Path, Step};
use items::{Encoded, EncodedItem, Kind, Value};
use proptest::prelude::*;

use super::*;
use crate::body::{ItemJson, to_json};

mod key_condition;
mod update;

/// One name and a value of each type.
const SUBSTITUTIONS: &str = r##"{
    "ExpressionAttributeNames": {"#n": "name", "#1": "a b"},
    "ExpressionAttributeValues": {
        ":s": {"S": "b"}, ":n": {"N": "1"}, ":b": {"B": "fw=="},
        ":ss": {"SS": ["dog", "cat"]}, ":ns": {"NS": ["1"]}, ":bs": {"BS": ["AA=="]},
        ":bool": {"BOOL": true}, ":null": {"NULL": true}, ":l": {"L": [{"N": "1"}]}, ":m": {"M": {}},
        ":N": {"S": "N"}, ":zz": {"S": "ZZ"}, ":0": {"N": "0"}, ":1": {"N": "2"}, ":same": {"L": [
            {"M": {"x": {"SS": ["dog", "cat"]}}}
        ]}
    }
}"##;

/// Leaks the request, from which the result borrows.
fn substitutions(request: &str) -> Result<Substitutions<'static>, String> {
    let request = Json::parse(request.to_owned().leak().as_bytes()).unwrap();
    Substitutions::parse_naming_keys(Box::leak(Box::new(request))).map_err(|error| error.message)
}

fn standard() -> Substitutions<'static> {
    substitutions(SUBSTITUTIONS).unwrap()
}

/// The message after `Invalid ConditionExpression: `.
fn condition(text: &str) -> Result<Program, String> {
    let condition = standard().condition("ConditionExpression", text);
    condition.map_err(|error| {
        let message = error.message.strip_prefix("Invalid ConditionExpression: ");
        message.unwrap_or(&error.message).to_owned()
    })
}

fn item(json: &str) -> EncodedItem {
    let json = Json::parse(json.as_bytes()).unwrap();
    let Value::M(item) = attribute::parse(&Json::Object(vec![("M".into(), json)])).unwrap() else {
        unreachable!()
    };
    EncodedItem::encode(&item)
}

fn json(item: &EncodedItem) -> String {
    String::from_utf8(to_json(&ItemJson(item.clone()))).unwrap()
}

fn path(attribute: &str) -> Path {
    Path::attribute(attribute)
}

fn number(number: i32) -> Op {
    Op::Value(Encoded::from(&Value::N(
        number.to_string().parse().unwrap(),
    )))
}

#[test]
fn a_condition_becomes_a_program_for_a_stack() {
    let nested = Path {
        attribute: "a".to_owned(),
        steps: vec![
            Step::Element(3),
            Step::Member("name".to_owned()),
            Step::Member("a b".to_owned()),
        ],
    };
    for (text, ops) in [
        (
            "a = :n",
            vec![Op::Attribute(path("a")), number(1), Op::Equal],
        ),
        (
            "a<>:n",
            vec![Op::Attribute(path("a")), number(1), Op::Equal, Op::Not],
        ),
        ("attribute_exists(a[3].#n . #1)", vec![Op::Exists(nested)]),
        (
            "attribute_not_exists(#n)",
            vec![Op::Exists(path("name")), Op::Not],
        ),
        (
            "a In (:n, :1) aNd size(b) < :n",
            vec![
                Op::Attribute(path("a")),
                number(1),
                number(2),
                Op::In(2),
                Op::Attribute(path("b")),
                Op::Size,
                number(1),
                Op::Less,
                Op::And,
            ],
        ),
        (
            "attribute_type(:n, :N)",
            vec![number(1), Op::HasKind(Kind::N)],
        ),
        (
            "a BETWEEN :n AND :1 OR NOT contains(a, :n)",
            vec![
                Op::Attribute(path("a")),
                number(1),
                number(2),
                Op::Between,
                Op::Attribute(path("a")),
                number(1),
                Op::Contains,
                Op::Not,
                Op::Or,
            ],
        ),
    ] {
        assert_eq!(condition(text), Ok(Program(ops)), "{text}");
    }
}

#[test]
fn conditions_hold_as_in_dynamodb() {
    let item = item(
        r#"{"a":{"N":"1"},"b":{"B":"gA=="},"s":{"S":"abc"},"l":{"L":[{"M":{"x":{"SS":["cat","dog"]}}}]},
            "ns":{"NS":["123456789012345678"]},"t":{"BOOL":true}}"#,
    );
    for (text, expected) in [
        // Nothing is equal to a missing attribute, not even another one.
        ("z <> :n", true),
        ("z <> q", true),
        ("z = q", false),
        ("z < :n", false),
        ("NOT z < :n", true),
        ("l = :same", true),
        // Bytes are unsigned.
        ("b > :b", true),
        ("size(:s) = :n", true),
        ("attribute_type(:n, :N)", true),
        ("size(a) < :1", false),
        // `a` is a number, `t` is BOOL: they have no size.
        ("size(a) <> :1", false),
        (":s <> size(t)", false),
        ("NOT size(a) = :1", true),
        ("size(s) <> :1", true),
        ("size(:s) <> :n", false),
        ("size(z) <> :n", true),
        ("size(s) > :1", true),
        ("(size(s)) > (:1)", true),
        ("a = :s", false),
        ("t < a", false),
        ("contains(s, :s)", true),
        ("contains(:l, a)", true),
        ("begins_with(s, :s)", false),
        // AND binds tighter than OR, and NOT tighter than both.
        ("a = :n OR a = :n AND a = :0", true),
        ("(a = :n OR a = :n) AND a = :0", false),
        ("NOT a = :0 AND a = :0", false),
        ("NOT (a = :0 AND a = :0)", true),
        ("NOT NOT a = :n", true),
        ("a = :0 AND a = :0 OR a = :n", true),
        ("a BETWEEN :0 AND :n AND s = :s", false),
        ("a BETWEEN :n AND :n OR a = :0", true),
    ] {
        let program = condition(text).unwrap();
        assert_eq!(program.holds(&item, &mut 0), Ok(expected), "{text}");
    }
}

#[test]
fn a_syntax_error_names_the_token_and_its_neighbours() {
    for (text, token, near) in [
        ("a-b", "-", "a-b"),
        ("NOT #n", "<EOF>", "#n"),
        ("a = :n  AND  ", "<EOF>", "AND"),
        ("a :n", ":n", "a :n"),
        ("a = = :n", "=", "= = :n"),
        ("a = : n", ":", "= : n"),
        ("a = # ", "#", "= #"),
        ("begins_with()", ")", "()"),
        ("a = :n b", "b", ":n b"),
        ("a  AND b = :n", "AND", "a  AND b"),
        ("(a = :n", "<EOF>", ":n"),
        ("a = :n)", ")", ":n)"),
        ("(a = :n) = :n", "=", ") = :n"),
        ("a = (a = :n)", "=", "a = :n"),
        ("a = é", "é", "= é"),
        ("a = \"x\"", "\"", "= \"x"),
        ("_a = :n", "_", "_a"),
        ("1a = :n", "1", "1a"),
        ("a.1 = :n", "1", ".1 ="),
        ("a[b] = :n", "b", "[b]"),
        ("a[-1] = :n", "-", "[-1"),
        ("a[1 = :n", "=", "1 = :n"),
        ("a IN :n", ":n", "IN :n"),
        ("a IN ()", ")", "()"),
        ("a BETWEEN :n, :1", ",", ":n, :1"),
        ("a + a = :n", "+", "a + a"),
        ("set = :n", "set", "set ="),
        ("  ", "<EOF>", ""),
        // A syntax error takes precedence over rules that are broken before it.
        ("size = :undefined AND", "<EOF>", "AND"),
    ] {
        let message = format!("Syntax error; token: \"{token}\", near: \"{near}\"");
        assert_eq!(condition(text), Err(message), "{text}");
    }
}

#[test]
fn conditions_that_break_a_rule() {
    let kind = |operator: &str, kind: &str| {
        format!(
            "Incorrect operand type for operator or function; operator or function: {operator}, \
             operand type: {kind}"
        )
    };
    let distinct = |operator: &str, operand: &str| {
        format!(
            "The first operand must be distinct from the remaining operands for this operator or \
             function; operator: {operator}, first operand: {operand}"
        )
    };
    let count = |function: &str, count: usize| {
        format!(
            "Incorrect number of operands for operator or function; operator or function: \
             {function}, number of operands: {count}"
        )
    };
    let usage = |function: &str| {
        format!(
            "The function is not allowed to be used this way in an expression; function: {function}"
        )
    };
    let path = |function: &str| {
        format!("Operator or function requires a document path; operator or function: {function}")
    };
    for (text, message) in [
        ("", "The expression can not be empty;".to_owned()),
        ("((a = :n))", "The expression has redundant parentheses;".to_owned()),
        ("a = ((:n))", "The expression has redundant parentheses;".to_owned()),
        ("NOT ((a = :n)) OR a = :s", "The expression has redundant parentheses;".to_owned()),
        ("a = a", distinct("=", "[a]")),
        ("a.b[1] < a.b[1]", distinct("<", "[a, b, [1]]")),
        ("#n in (a, #n)", distinct("IN", "[name]")),
        ("contains(a, a)", distinct("contains", "[a]")),
        ("a < :bool", kind("<", "BOOL")),
        ("a >= :null", kind(">=", "NULL")),
        (":m <= a", kind("<=", "M")),
        ("a BETWEEN :n AND :l", kind("BETWEEN", "L")),
        ("a > :ss", kind(">", "SS")),
        ("begins_with(a, :n)", kind("begins_with", "N")),
        ("begins_with(:ns, a)", kind("begins_with", "NS")),
        ("contains(:n, a)", kind("contains", "N")),
        ("size(:n) = :n", kind("size", "N")),
        ("size(size(a)) = :n", kind("size", "N")),
        ("attribute_type(a, :n)", kind("attribute_type", "N")),
        (
            "attribute_type(a, :zz)",
            "Invalid attribute type name found; type: ZZ, valid types: \
             {B,NULL,SS,BOOL,L,BS,N,NS,S,M}"
                .to_owned(),
        ),
        ("attribute_exists(:n)", path("attribute_exists")),
        ("attribute_not_exists(size(a))", path("attribute_not_exists")),
        ("size(a, b) = :n", count("size", 2)),
        ("contains(a)", count("contains", 1)),
        ("size(a)", usage("size")),
        ("NOT size(a)", usage("size")),
        ("attribute_exists(a) = :bool", usage("attribute_exists")),
        ("size(contains(a, b)) = :n", usage("contains")),
        ("Size(a) = :n", "Invalid function name; function: Size".to_owned()),
        (
            "if_not_exists(a, :n) = :n",
            "The function is not allowed in a condition expression; function: if_not_exists"
                .to_owned(),
        ),
        (
            "a BETWEEN :1 AND :n",
            "The BETWEEN operator requires upper bound to be greater than or equal to lower bound; \
             lower bound operand: AttributeValue: {N:2}, upper bound operand: AttributeValue: {N:1}"
                .to_owned(),
        ),
        (
            "a BETWEEN :s AND :b",
            "The BETWEEN operator requires same data type for lower and upper bounds; lower bound \
             operand: AttributeValue: {S:b}, upper bound operand: AttributeValue: {B:fw==}"
                .to_owned(),
        ),
        (
            "a[4294967296] = :n",
            "List index is not within the allowable range; index: [4294967296]".to_owned(),
        ),
        // The first broken rule counts.
        ("Size(a) = :n AND a = a", "Invalid function name; function: Size".to_owned()),
    ] {
        assert_eq!(condition(text), Err(message), "{text}");
    }
}

#[test]
fn reserved_words_need_a_substitute() {
    for word in [
        "name", "STATUS", "Data", "hash", "year", "abort", "zone", "flattern",
    ] {
        for path in [word.to_owned(), format!("a.{word}"), format!("{word}[0]")] {
            let message = format!("Attribute name is a reserved keyword; reserved keyword: {word}");
            assert_eq!(condition(&format!("{path} = :n")), Err(message));
        }
    }
    for free in ["names_", "id", "pk", "names1", "a"] {
        assert!(condition(&format!("{free} = :n")).is_ok(), "{free}");
    }
}

#[test]
fn size_is_a_name_unless_a_parenthesis_follows() {
    let shirt = item(r#"{"size":{"S":"b"},"a":{"M":{"SIZE":{"N":"1"}}}}"#);
    for text in ["size = :s", "a.SIZE = :n", "size (size) = :n"] {
        assert_eq!(
            condition(text).unwrap().holds(&shirt, &mut 0),
            Ok(true),
            "{text}"
        );
    }
    for text in [
        "SET size = size + :n",
        "REMOVE a.size, size[0]",
        "ADD Size :n",
    ] {
        assert!(standard().update(text).is_ok(), "{text}");
    }
    assert!(standard().projection("size, a.size").is_ok());
    assert!(standard().key_condition("p = :s AND size > :n").is_ok());
    assert!(standard().search_condition("size = :s").is_ok());
}

#[test]
fn names_and_values_must_be_defined_and_used() {
    let undefined_name = "An expression attribute name used in the document path is not defined; \
                          attribute name: #N";
    let undefined_value = "An expression attribute value used in expression is not defined; \
                           attribute value: :S";
    assert_eq!(condition("#N = :n").unwrap_err(), undefined_name);
    assert_eq!(condition("a.#N = :n").unwrap_err(), undefined_name);
    assert_eq!(condition("a = :S").unwrap_err(), undefined_value);
    assert_eq!(
        condition("attribute_type(a, :S)").unwrap_err(),
        undefined_value
    );
    assert_eq!(
        condition("attribute_exists(:S)").unwrap_err(),
        undefined_value
    );

    let request = r##"{"ExpressionAttributeNames": {"#a": "a", "#b": "a", "#c": "c"},
        "ExpressionAttributeValues": {":a": {"N": "1"}, ":b": {"N": "1"}}}"##;
    let finish = |texts: &[&str]| {
        let mut substitutions = substitutions(request).unwrap();
        for text in texts {
            substitutions.condition("FilterExpression", text).unwrap();
        }
        substitutions.finish().map_err(|error| error.message)
    };
    assert_eq!(
        finish(&["#a = :a OR #b = :a", "attribute_exists(#c) OR #a = :b"]),
        Ok(())
    );
    let unused = |member: &str, keys: &str| {
        Err(format!(
            "Value provided in {member} unused in expressions: keys: {{{keys}}}"
        ))
    };
    assert_eq!(
        finish(&["#a = :a"]),
        unused("ExpressionAttributeNames", "#b, #c")
    );
    assert_eq!(
        finish(&["#a = :a AND #b = #c"]),
        unused("ExpressionAttributeValues", ":b")
    );
}

#[test]
fn substitutions_with_an_invalid_form() {
    let names =
        |entries: &str| substitutions(&format!(r#"{{"ExpressionAttributeNames": {entries}}}"#));
    let values =
        |entries: &str| substitutions(&format!(r#"{{"ExpressionAttributeValues": {entries}}}"#));
    let key = |key: &str| format!("contains invalid key: Syntax error; key: \"{key}\"");
    assert!(names("null").is_ok());
    assert_eq!(
        names("{}").unwrap_err(),
        "ExpressionAttributeNames must not be empty"
    );
    assert_eq!(
        values("{}").unwrap_err(),
        "ExpressionAttributeValues must not be empty"
    );
    for wrong in ["", "a", "#", "##a", "#a-b", ":a", "#é"] {
        let error = names(&format!(r#"{{"{wrong}": "a"}}"#)).unwrap_err();
        assert_eq!(error, format!("ExpressionAttributeNames {}", key(wrong)));
    }
    let error = names(&format!(r##"{{"#{}": "a"}}"##, "k".repeat(300))).unwrap_err();
    assert!(error.ends_with("too long; size of key: 301"), "{error}");
    for wrong in ["a", ":", "#a", ":a b"] {
        let error = values(&format!(r#"{{"{wrong}": {{"S": "a"}}}}"#)).unwrap_err();
        assert_eq!(error, format!("ExpressionAttributeValues {}", key(wrong)));
    }
    assert_eq!(
        names(r##"{"#a": ""}"##).unwrap_err(),
        "ExpressionAttributeNames contains invalid value: Empty attribute name for key #a"
    );
    assert_eq!(
        values(r#"{":a": {"N": "x"}}"#).unwrap_err(),
        "ExpressionAttributeValues contains invalid value: The parameter cannot be converted to a \
         numeric value: x for key :a"
    );
    for wrong in [
        names("[]"),
        names(r##"{"#a": 1}"##),
        values("1"),
        values(r#"{":a": 1}"#),
    ] {
        assert!(wrong.is_err());
    }
}

#[test]
fn limits_of_substitutions() {
    for (bytes, valid) in [(255, true), (256, false)] {
        let key = "x".repeat(bytes - 1);
        let names = format!(r##"{{"ExpressionAttributeNames": {{"#{key}": "a"}}}}"##);
        assert_eq!(substitutions(&names).is_ok(), valid, "{bytes}");
        let values = format!(r#"{{"ExpressionAttributeValues": {{":{key}": {{"S": ""}}}}}}"#);
        assert_eq!(substitutions(&values).is_ok(), valid, "{bytes}");
    }
    for (bytes, valid) in [(65_535, true), (65_536, false)] {
        let name = "x".repeat(bytes);
        let names = format!(r##"{{"ExpressionAttributeNames": {{"#a": "{name}"}}}}"##);
        assert_eq!(substitutions(&names).is_ok(), valid, "{bytes}");
    }
    for (bytes, valid) in [
        (limits::MAX_CONSTANTS_BYTES, true),
        (limits::MAX_CONSTANTS_BYTES + 1, false),
    ] {
        // The keys and the name have 5 bytes.
        let value = "x".repeat(bytes - 5);
        let both = format!(
            r##"{{"ExpressionAttributeNames": {{"#a": "a"}},
                "ExpressionAttributeValues": {{":a": {{"S": "{value}"}}}}}}"##
        );
        assert_eq!(substitutions(&both).is_ok(), valid, "{bytes}");
    }
}

#[test]
fn limits_of_expressions() {
    let spaces = " ".repeat(4096 - "a = :n".len());
    assert!(condition(&format!("a = :n{spaces}")).is_ok());
    assert_eq!(
        condition(&format!("a = :n{spaces} ")).unwrap_err(),
        "Expression size has exceeded the maximum allowed size;"
    );

    // 150 comparisons and 149 ANDs, and one or two NOTs.
    let all = vec!["a=:n"; 150].join(" AND ");
    assert!(condition(&format!("NOT {all}")).is_ok());
    let too_many = "The expression contains too many operators; operator count: 301";
    assert_eq!(condition(&format!("NOT NOT {all}")).unwrap_err(), too_many);
    let functions = all.replacen("a=", "size(a)=", 2);
    assert_eq!(condition(&functions).unwrap_err(), too_many);
    assert_eq!(condition(&"NOT ".repeat(1000)).unwrap_err(), too_many);

    let list = |count: usize| format!("a IN ({})", vec![":n"; count].join(","));
    assert!(condition(&list(100)).is_ok());
    assert_eq!(
        condition(&list(101)).unwrap_err(),
        "The IN operator is provided with too many operands; number of operands: 101"
    );

    let path = |levels: usize| format!("a{} = :n", ".b".repeat(levels - 1));
    assert!(condition(&path(32)).is_ok());
    assert_eq!(
        condition(&path(33)).unwrap_err(),
        "The document path has too many nesting elements; nesting levels: 33"
    );
}

#[test]
fn parentheses_nest_as_deeply_as_operators_allow() {
    let nested = |open: &str, levels: usize, close: &str| {
        format!("{}a=:n{}", open.repeat(levels), close.repeat(levels))
    };
    // As boto3 combines conditions.
    assert!(condition(&nested("(", 149, " AND a=:n)")).is_ok());
    assert!(condition(&nested("NOT (", 299, ")")).is_ok());
    for (text, message) in [
        (nested("NOT (", 300, ")"), "too many operators"),
        (nested("(", 2000, ")"), "redundant parentheses"),
        ("(".repeat(4096), "<EOF>"),
        (
            format!("a={}", "(".repeat(4094)),
            "too many nested operands",
        ),
        ("size(".repeat(819), "too many nested operands"),
    ] {
        let error = condition(&text).unwrap_err();
        assert!(error.contains(message), "{error}");
    }
}

#[test]
fn a_program_can_not_become_much_larger_than_the_request() {
    let name = "x".repeat(65_535);
    let request = format!(
        r##"{{"ExpressionAttributeNames": {{"#a": "{name}"}},
            "ExpressionAttributeValues": {{":a": {{"S": "{name}"}}}}}}"##
    );
    let mut substitutions = substitutions(&request).unwrap();
    let mut check = |text: &str| substitutions.condition("FilterExpression", text).is_ok();
    assert!(check("#a = :a"));
    assert!(check(&format!("a IN ({})", vec![":a"; 32].join(","))));
    assert!(!check(&format!("a IN ({})", vec![":a"; 33].join(","))));
    assert!(!check(&vec!["#a.b = :a"; 100].join(" OR ")));
    assert!(
        substitutions
            .projection(&vec!["#a.b"; 800].join(","))
            .is_err()
    );
}

#[test]
fn of_a_repeated_key_the_last_counts_and_unused_keys_are_listed_once_in_order() {
    let request = r##"{
        "ExpressionAttributeNames": {"#a": "first", "#a": "last"},
        "ExpressionAttributeValues": {
            ":z": {"N": "0"}, ":v": {"N": "1"}, ":b": {"N": "0"}, ":v": {"N": "2"}, ":z": {"N": "0"}
        }
    }"##;
    let mut substitutions = substitutions(request).unwrap();
    let program = substitutions.condition("FilterExpression", "#a = :v");
    let expected = [Op::Attribute(path("last")), number(2), Op::Equal];
    assert_eq!(program.unwrap().0, expected);
    let unused = substitutions.finish().unwrap_err().message;
    assert!(unused.ends_with("keys: {:b, :z}"), "{unused}");
}

#[test]
fn projections_have_paths_that_do_not_overlap() {
    let project = |text: &str| {
        let projection = standard().projection(text);
        projection
            .map(|paths| paths.0.len())
            .map_err(|error| error.message)
    };
    assert_eq!(project("a"), Ok(1));
    assert_eq!(project("a.b, a.c[1],a.c[2] , #n, ab, b.a"), Ok(6));
    let disagree = |problem: &str, one: &str, two: &str| {
        Err(format!(
            "Invalid ProjectionExpression: Two document paths {problem} with each other; must \
             remove or rewrite one of these paths; path one: {one}, path two: {two}"
        ))
    };
    assert_eq!(project("a, b, a"), disagree("overlap", "[a]", "[a]"));
    assert_eq!(project("a, a.b"), disagree("overlap", "[a]", "[a, b]"));
    assert_eq!(
        project("a.b, a.a, c, a"),
        disagree("overlap", "[a, a]", "[a]")
    );
    assert_eq!(
        project("a[1].x, a[1]"),
        disagree("overlap", "[a, [1], x]", "[a, [1]]")
    );
    assert_eq!(
        project("a.b, x, a[1]"),
        disagree("conflict", "[a, b]", "[a, [1]]")
    );
    assert_eq!(
        project("a[1], a.b.c"),
        disagree("conflict", "[a, [1]]", "[a, b, c]")
    );
    for text in ["", "a,", ",a", "a b", ":n", "size(a)", "a;b", "a[0", "name"] {
        let message = project(text).unwrap_err();
        assert!(
            message.starts_with("Invalid ProjectionExpression: "),
            "{message}"
        );
    }
}

proptest! {
    /// Also the sequences that are accepted by chance give programs that data nodes accept.
    #[test]
    fn any_sequence_of_tokens_is_refused_or_gives_a_valid_program(
        tokens in prop::collection::vec(prop::sample::select(TOKENS), 1..12)
    ) {
        let text = tokens.join(" ");
        let mut substitutions = standard();
        let results = [
            substitutions.condition("ConditionExpression", &text).map(|_| ()),
            substitutions.update(&format!("SET a = {text}")).map(|_| ()),
            substitutions.update(&text).map(|_| ()),
            substitutions.projection(&text).map(|_| ()),
            substitutions.key_condition(&text).map(|_| ()),
        ];
        for error in results.into_iter().filter_map(Result::err) {
            prop_assert_ne!(error, too_large());
        }
    }
}

const TOKENS: &[&str] = &[
    "a",
    "b",
    "#n",
    ":n",
    ":s",
    ":l",
    ":N",
    "(",
    "(",
    ")",
    ")",
    ",",
    ".",
    "[1]",
    "=",
    "<>",
    "<",
    "+",
    "-",
    "AND",
    "OR",
    "NOT",
    "BETWEEN :0 AND",
    "IN",
    "SET",
    "REMOVE",
    "ADD",
    "DELETE",
    "size(",
    "contains(a,",
    "attribute_exists(",
    "attribute_type(a, :N)",
    "list_append(a,",
    "if_not_exists(",
    "if_not_exists(a,",
];
