use super::*;

/// The message after `Invalid UpdateExpression: `.
fn update(text: &str) -> Result<Program, String> {
    standard().update(text).map_err(|error| {
        let message = error.message.strip_prefix("Invalid UpdateExpression: ");
        message.unwrap_or(&error.message).to_owned()
    })
}

#[test]
fn an_update_becomes_a_program_for_a_stack() {
    for (text, ops) in [
        ("set a=:n", vec![number(1), Op::Set(path("a"))]),
        (
            "REMOVE #n, b Add c :n DELETE d :ss",
            vec![
                Op::Remove(path("name")),
                Op::Remove(path("b")),
                number(1),
                Op::AddTo(path("c")),
                Op::Value(standard().values.resolve(":ss").unwrap().encoded.clone()),
                Op::DeleteFrom(path("d")),
            ],
        ),
        (
            "SET a = if_not_exists(a, if_not_exists(b, :n)) - :1",
            vec![
                number(1),
                Op::IfNotExists(path("b")),
                Op::IfNotExists(path("a")),
                number(2),
                Op::Subtract,
                Op::Set(path("a")),
            ],
        ),
    ] {
        assert_eq!(update(text), Ok(Program(ops)), "{text}");
    }
}

#[test]
fn updates_change_items_as_in_dynamodb() {
    let item = item(r#"{"a":{"N":"1"},"b":{"S":"x"},"l":{"L":[{"N":"7"}]}}"#);
    for (text, expected) in [
        (
            "SET a = b, b = a REMOVE l",
            r#"{"a":{"S":"x"},"b":{"N":"1"}}"#,
        ),
        ("SET a = (a + :1) REMOVE l, b", r#"{"a":{"N":"3"}}"#),
        ("SET a = (a) + (:1) REMOVE l, b", r#"{"a":{"N":"3"}}"#),
        (
            "SET z = if_not_exists(z, :0) + :n REMOVE l, b",
            r#"{"a":{"N":"1"},"z":{"N":"1"}}"#,
        ),
        (
            "REMOVE a, b SET l = list_append(:l, l)",
            r#"{"l":{"L":[{"N":"1"},{"N":"7"}]}}"#,
        ),
        (
            "REMOVE a, b, l[0] ADD z :ns",
            r#"{"l":{"L":[]},"z":{"NS":["1"]}}"#,
        ),
    ] {
        let updated = update(text).unwrap().update(&item, &mut 0).unwrap();
        assert_eq!(json(&updated), expected, "{text}");
    }
}

#[test]
fn syntax_errors_in_updates() {
    for (text, token, near) in [
        ("ADD hits : incr", ":", "hits : incr"),
        ("SET  REMOVE #n", "REMOVE", "SET  REMOVE #n"),
        ("SET a = :n, #,", "#", ", #,"),
        ("SET _abc = :n", "_", "SET _abc"),
        ("SET 123 = :n", "123", "SET 123 ="),
        ("SET a = :n,", "<EOF>", ","),
        ("SET a = :n b = :n", "b", ":n b ="),
        ("SET a", "<EOF>", "a"),
        ("SET", "<EOF>", "SET"),
        ("a = :n", "a", "a ="),
        ("ADD a b", "b", "a b"),
        ("ADD a (:n)", "(", "a (:n"),
        ("REMOVE a :n", ":n", "a :n"),
        ("SET a = a + b + c", "+", "b + c"),
        ("SET a = (a + b) + c", "+", ") + c"),
        ("SET a = list_append(a, b + c)", "+", "b + c"),
        ("SET a = a = :n", "=", "a = :n"),
        ("SET a = a * :n", "*", "a * :n"),
        ("SET :n = a", ":n", "SET :n ="),
        ("SET size(a) = :n", "(", "size(a"),
        (" ", "<EOF>", ""),
    ] {
        let message = format!("Syntax error; token: \"{token}\", near: \"{near}\"");
        assert_eq!(update(text), Err(message), "{text}");
    }
}

#[test]
fn updates_that_break_a_rule() {
    let kind = |operator: &str, kind: &str| {
        format!(
            "Incorrect operand type for operator or function; operator or function: {operator}, \
             operand type: {kind}"
        )
    };
    let section = |section: &str, kind: &str| {
        format!(
            "Incorrect operand type for operator or function; operator: {section}, operand type: \
             {kind}, typeSet: ALLOWED_FOR_{section}_OPERAND"
        )
    };
    let paths = |problem: &str, one: &str, two: &str| {
        format!(
            "Two document paths {problem} with each other; must remove or rewrite one of these \
             paths; path one: {one}, path two: {two}"
        )
    };
    for (text, message) in [
        ("", "The expression can not be empty;".to_owned()),
        (
            "SET a = :n REMOVE b set c = :n",
            "The \"SET\" section can only be used once in an update expression;".to_owned(),
        ),
        ("SET a = :s + b", kind("+", "S")),
        ("SET a = b - :l", kind("-", "L")),
        ("SET a = list_append(b, :l) + :n", kind("+", "L")),
        ("SET a = list_append(b, :m)", kind("list_append", "M")),
        ("SET a = list_append(:ss, b)", kind("list_append", "SS")),
        (
            "SET a = list_append(list_append(a, b), c)",
            "The function is not allowed to be used this way in an expression; function: \
             list_append"
                .to_owned(),
        ),
        (
            "SET a = if_not_exists(:n, a)",
            "Operator or function requires a document path; operator or function: if_not_exists"
                .to_owned(),
        ),
        (
            "SET a = if_not_exists(a)",
            "Incorrect number of operands for operator or function; operator or function: \
             if_not_exists, number of operands: 1"
                .to_owned(),
        ),
        (
            "SET a = size(b)",
            "The function is not allowed in an update expression; function: size".to_owned(),
        ),
        (
            "SET a = f(b)",
            "Invalid function name; function: f".to_owned(),
        ),
        (
            "SET a = ((:n))",
            "The expression has redundant parentheses;".to_owned(),
        ),
        ("ADD a :s", section("ADD", "STRING")),
        ("ADD a :l", section("ADD", "LIST")),
        ("DELETE a :n", section("DELETE", "NUMBER")),
        ("DELETE a :m", section("DELETE", "MAP")),
        ("SET a = :n, a = :n", paths("overlap", "[a]", "[a]")),
        ("SET a.b = :n REMOVE a", paths("overlap", "[a, b]", "[a]")),
        (
            "ADD a.b :n DELETE a[0] :ss",
            paths("conflict", "[a, b]", "[a, [0]]"),
        ),
        (
            "SET name = :n",
            "Attribute name is a reserved keyword; reserved keyword: name".to_owned(),
        ),
    ] {
        assert_eq!(update(text), Err(message), "{text}");
    }
}

#[test]
fn an_update_has_at_most_300_operators() {
    let sums = |count: usize| {
        let sums: Vec<_> = (0..count).map(|i| format!("a{i}=b+:n")).collect();
        format!("SET {}", sums.join(","))
    };
    assert!(update(&sums(300)).is_ok());
    let message = "The expression contains too many operators; operator count: 301";
    assert_eq!(update(&sums(301)).unwrap_err(), message);
    let nested =
        |open: &str, levels| format!("SET a={}:n{}", open.repeat(levels), ")".repeat(levels));
    assert!(update(&nested("if_not_exists(a,", 50)).is_ok());
    for open in ["(", "if_not_exists(a,", "list_append("] {
        let error = update(&nested(open, 200)).unwrap_err();
        assert_eq!(error, "The expression has too many nested operands;");
    }
}
