//! Explanations for people who know SQL. Errors don't contain them, because their texts are DynamoDB's.

mod scan;

pub use self::scan::{Candidate, for_scan};
use super::token::{self, Dialect, Token};

/// What to do in place of SQL that PartiQL lacks. `start` is the character that the error blames.
pub fn for_error(statement: &str, start: usize) -> Option<&'static str> {
    let tokens = token::split(statement, Dialect::Bulk).ok()?;
    let (byte, _) = statement.char_indices().nth(start)?;
    let places = token::places(statement, Dialect::Bulk).ok()?;
    let blamed = places.iter().position(|place| place.start == byte)?;
    // After `SELECT`, the parser blames the name of a function. Elsewhere it may take the name for
    // an attribute, and stop at the parenthesis.
    let (word, is_call) = match tokens.get(..=blamed)? {
        [.., Token::Word(word), Token::Symbol("(")] => (word, true),
        [.., Token::Word(word)] => (word, tokens.get(blamed + 1) == Some(&Token::Symbol("("))),
        [.., Token::Symbol("||")] => {
            return Some("there is no ||: only `minidynamo bulk` joins strings, in SET");
        }
        _ => return None,
    };
    Some(match word.to_ascii_uppercase().as_str() {
        "LIMIT" => "there is no LIMIT: narrow the WHERE, or use `minidynamo scan TABLE --limit N`",
        "COUNT" if is_call => {
            "there is no COUNT: select one attribute, and a terminal shows the number of items"
        }
        "SUM" | "AVG" | "MIN" | "MAX" if is_call => NO_AGGREGATES,
        "GROUP" | "DISTINCT" => NO_AGGREGATES,
        "JOIN" | "INNER" | "UNION" => "a statement reads only one table",
        "LIKE" => "there is no LIKE: use begins_with(name, 'text') or contains(name, 'text')",
        _ if blamed > 0 => return None,
        "SHOW" => "there is no SHOW: `minidynamo list-tables` lists the tables",
        "DESCRIBE" | "DESC" => "there is no DESCRIBE: use `minidynamo describe-table TABLE`",
        "CREATE" | "DROP" => "statements change only items: see `create-table` and `delete-table`",
        _ => {
            "a statement begins with SELECT, INSERT, UPDATE or DELETE: see `minidynamo sql --help`"
        }
    })
}

const NO_AGGREGATES: &str =
    "a statement can't group or add up items: select them with --output json";

/// Explains the first name in double quotes that stands where a string is usual.
pub fn for_quotes(statement: &str) -> Option<String> {
    use Token::{Name, Symbol};
    let mut tokens = token::split(statement, Dialect::Bulk).ok()?;
    tokens.push(Token::End);
    let name = (1..tokens.len()).find_map(|at| match tokens.split_at(at) {
        (_, [_, Symbol("." | "[" | "+" | "-" | "||"), ..]) => None,
        (before, [Name(name), next, ..]) if takes_value(before, next) => Some(name),
        _ => None,
    })?;
    let text = name.replace("\"\"", "\"").replace('\'', "''");
    Some(format!(
        "\"{name}\" in double quotes names an attribute: write '{text}' for a string, or \
         (\"{name}\") for the attribute"
    ))
}

/// Whether a value is usual between these tokens.
fn takes_value(before: &[Token<'_>], next: &Token<'_>) -> bool {
    use Token::{Symbol, Word};
    let is = |token: &Token<'_>, word| matches!(token, Word(it) if it.eq_ignore_ascii_case(word));
    match before {
        [
            ..,
            Symbol("=" | "<>" | "!=" | "<" | "<=" | ">" | ">=" | "[" | "{" | ":" | "<<"),
        ] => true,
        [.., Symbol(",")] => matches!(next, Symbol(")" | "]" | ":")) || is_in_list(before),
        [.., word, Symbol("(")] => is(word, "IN"),
        [earlier @ .., last] if is(last, "AND") => {
            let opener = (earlier.iter()).rfind(|it| is(it, "AND") || is(it, "BETWEEN"));
            opener.is_some_and(|it| is(it, "BETWEEN"))
        }
        [.., last] => is(last, "BETWEEN"),
        [] => false,
    }
}

/// Whether these tokens end in an open list of plain values.
fn is_in_list(tokens: &[Token<'_>]) -> bool {
    let mut depth = 0;
    let last = tokens.iter().rposition(|token| {
        match token {
            Token::Symbol(")" | "]" | "}" | ">>") => depth += 1,
            Token::Symbol("(" | "[" | "{" | "<<") => depth -= 1,
            _ => {}
        }
        depth < 0
    });
    match last.and_then(|at| tokens.get(..=at)) {
        Some([.., Token::Symbol("[" | "<<")]) => true,
        Some([.., Token::Word(word), Token::Symbol("(")]) => word.eq_ignore_ascii_case("IN"),
        _ => false,
    }
}

/// Explains the name of a table or an index that needs double quotes, such as `orders-dev`, if the
/// error blames a character of it.
pub fn for_unquoted_name(statement: &str, start: usize) -> Option<String> {
    let is_letter = |it: char| it.is_ascii_alphanumeric() || "_-.".contains(it);
    let (blamed, _) = statement
        .char_indices()
        .nth(start)
        .filter(|it| is_letter(it.1))?;
    let before = statement.get(..blamed)?.trim_end_matches(is_letter);
    let name = statement
        .get(before.len()..)?
        .split(|it| !is_letter(it))
        .next()?;
    if !name.contains(['-', '.']) && !name.starts_with(|it: char| it.is_ascii_digit()) {
        return None;
    }
    let quoted = match (
        token::split(before, Dialect::Bulk).ok()?.as_slice(),
        name.split_once('.'),
    ) {
        ([.., Token::Word(word), Token::Name(table)], Some(("", index)))
            if precedes_table(word) =>
        {
            format!(r#""{table}"."{index}""#)
        }
        ([.., Token::Word(word)], parts) if precedes_table(word) => match parts {
            Some((table, index)) if !table.is_empty() && !index.contains('.') => {
                format!(r#""{name}", or "{table}"."{index}" for an index"#)
            }
            _ => format!(r#""{name}""#),
        },
        _ => return None,
    };
    Some(format!("write the name in double quotes: {quoted}"))
}

fn precedes_table(word: &str) -> bool {
    ["FROM", "INTO", "UPDATE"]
        .iter()
        .any(|it| it.eq_ignore_ascii_case(word))
}

/// The name of the table in a statement that the grammar allows.
pub fn table(statement: &str) -> Option<&str> {
    let tokens = token::split(statement, Dialect::Bulk).ok()?;
    tokens.windows(2).find_map(|pair| match *pair {
        [Token::Word(word), Token::Word(name) | Token::Name(name)] if precedes_table(word) => {
            Some(name)
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::Json;
    use crate::partiql::error_place;

    #[test]
    fn sql_that_partiql_lacks_is_explained_only_where_it_causes_the_error() {
        for (statement, expected) in [
            ("select * from shop limit 5", Some("there is no LIMIT")),
            (
                "select * from shop where a = '\u{e4}' LIMIT 5",
                Some("there is no LIMIT"),
            ),
            ("select count(*) from shop", Some("there is no COUNT")),
            (
                "select * from shop where a like 'b%'",
                Some("there is no LIKE"),
            ),
            ("update shop set a = b || c", Some("there is no ||")),
            ("show tables", Some("there is no SHOW")),
            (
                "help",
                Some("a statement begins with SELECT, INSERT, UPDATE or DELETE"),
            ),
            ("select count, show from shop where a = = 'limit'", None),
            ("select * from", None),
        ] {
            let request = format!(r#"{{"Statement":"{statement}"}}"#);
            let place = error_place(&Json::parse(request.as_bytes()).unwrap()).unwrap();
            let advice = for_error(statement, place.start);
            assert_eq!(
                advice.and_then(|it| it.split(':').next()),
                expected,
                "{statement}"
            );
        }
    }

    #[test]
    fn a_name_that_needs_quotes_is_shown_with_them() {
        for (statement, expected) in [
            ("select * from orders-dev;", Some(r#""orders-dev""#)),
            ("insert into a-b value {'a': 1}", Some(r#""a-b""#)),
            ("update group-1 set a = 1", Some(r#""group-1""#)),
            ("delete from 2024_x where a = 1", Some(r#""2024_x""#)),
            ("select * from my.own.shop", Some(r#""my.own.shop""#)),
            (r#"select * from "shop".a-b"#, Some(r#""shop"."a-b""#)),
            (
                "select * from shop.a-b",
                Some(r#""shop.a-b", or "shop"."a-b" for an index"#),
            ),
            ("select * from shop.abc limit 5", None),
            ("select * from shop where a = = b-c", None),
            ("select * from order", None),
        ] {
            let request = serde_json::json!({ "Statement": statement }).to_string();
            let place = error_place(&Json::parse(request.as_bytes()).unwrap()).unwrap();
            let advice = for_unquoted_name(statement, place.start);
            let quoted = advice.as_ref().map(|it| it.split_once(": ").unwrap().1);
            assert_eq!(quoted, expected, "{statement}");
        }
    }

    #[test]
    fn double_quotes_are_explained_only_in_the_place_of_a_value() {
        for (condition, is_explained) in [
            (r#""PK" = "it's""#, true),
            (r#"begins_with("PK", "it's")"#, true),
            (r#"PK IN ["it's", "b"]"#, true),
            (r#"PK IN ("it's")"#, true),
            (r#"PK IN [['a'], "it's", 'c']"#, true),
            (r#"PK IN ('a', "it's", 'c')"#, true),
            (r#"PK BETWEEN a.b AND "it's""#, true),
            (
                r#"PK BETWEEN 'a' AND 'b' AND "c" = 1 ORDER BY "a", "b", "c""#,
                false,
            ),
            (r#"("PK" = '= "a"')"#, false),
            (r#"a = "b".c"#, false),
            (
                r#"a = ("b") AND contains(a, ("b")) AND a IN [("b")]"#,
                false,
            ),
        ] {
            let advice = for_quotes(&format!(r#"SELECT "a", "b" FROM "shop" WHERE {condition}"#));
            let is_right = advice.map(|it| it.contains("write 'it''s' for"));
            assert_eq!(is_right, is_explained.then_some(true), "{condition}");
        }
    }

    #[test]
    fn each_kind_of_statement_names_its_table() {
        for statement in [
            r#"select "from", a from "shop".by_day"#,
            "INSERT INTO shop VALUE {'a': 1}",
            "update shop set a = 'from b' where c = ?",
            "DELETE FROM shop WHERE a = 1",
        ] {
            assert_eq!(table(statement), Some("shop"), "{statement}");
        }
    }
}
