//! Turns a condition with literals into a `SearchConditionExpression`.
//!
//! Only names and values are replaced, by placeholders. The router checks the grammar.

use serde_json::{Map, Value, json};

use crate::failure::Failure;

const KEYWORDS: [&str; 5] = ["AND", "BETWEEN", "IN", "NOT", "OR"];

#[derive(Debug, Default)]
pub(super) struct Condition {
    expression: String,
    names: Map<String, Value>,
    values: Map<String, Value>,
    /// Whether an `OR` is outside of all parentheses.
    has_outer_or: bool,
}

impl Condition {
    /// `parameters` has a value for each `?`.
    pub(super) fn parse(text: &str, parameters: &[Value]) -> Result<Self, Failure> {
        let miscounted = || Failure::usage("give one --parameter for each `?` of --where");
        let (mut condition, mut parameters) = (Self::default(), parameters.iter());
        let (mut rest, mut depth) = (text.trim(), 0);
        while let Some(first) = rest.chars().next() {
            let token;
            (token, rest) = rest.split_at(token_length(rest, first)?);
            let is_syntax = KEYWORDS.iter().any(|it| it.eq_ignore_ascii_case(token))
                || rest.trim_start().starts_with('(');
            let replaced = match first {
                '?' => condition.value(parameters.next().ok_or_else(miscounted)?.clone()),
                '\'' => condition.value(json!({ "S": unquoted(token) })),
                '"' => condition.name(&unquoted(token)),
                '0'..='9' | '-' => condition.value(json!({ "N": token })),
                ':' | '#' => {
                    return Err(Failure::usage(
                        "--where has no placeholders: write names and values, like genre = 'drama'",
                    ));
                }
                _ if is_in_word(first) && !is_syntax => condition.name(token),
                _ => token.to_owned(),
            };
            depth += i32::from(first == '(') - i32::from(first == ')');
            condition.has_outer_or |= depth == 0 && token.eq_ignore_ascii_case("OR");
            condition.expression.push_str(&replaced);
        }
        match parameters.next() {
            Some(_) => Err(miscounted()),
            None => Ok(condition),
        }
    }

    /// Also demands this value of an attribute, unless the condition names the attribute.
    pub(super) fn default_to(&mut self, name: &str, value: &Value) {
        if self.names.values().any(|known| known == name) {
            return;
        }
        let equality = format!("{} = {}", self.name(name), self.value(value.clone()));
        // DynamoDB refuses double parentheses.
        self.expression = match self.expression.as_str() {
            "" => equality,
            given if self.has_outer_or => format!("{equality} AND ({given})"),
            given => format!("{equality} AND {given}"),
        };
    }

    pub(super) fn add_to(self, request: &mut Value) {
        if !self.expression.is_empty() {
            request["SearchConditionExpression"] = self.expression.into();
        }
        if !self.names.is_empty() {
            request["ExpressionAttributeNames"] = self.names.into();
        }
        if !self.values.is_empty() {
            request["ExpressionAttributeValues"] = self.values.into();
        }
    }

    fn name(&mut self, name: &str) -> String {
        let placeholder = format!("#n{}", self.names.len());
        self.names.insert(placeholder.clone(), name.into());
        placeholder
    }

    fn value(&mut self, value: Value) -> String {
        let placeholder = format!(":v{}", self.values.len());
        self.values.insert(placeholder.clone(), value);
        placeholder
    }
}

fn is_in_word(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

/// The bytes of the first token. `first` is the text's first character.
fn token_length(text: &str, first: char) -> Result<usize, Failure> {
    let end = match first {
        '\'' | '"' => {
            // A doubled quote continues the token.
            let mut closing = text.match_indices(first).skip(1).step_by(2);
            let last = closing.find(|(at, _)| !text[at + 1..].starts_with(first));
            let unclosed = || Failure::usage(format!("--where lacks a closing {first}"));
            Some(last.ok_or_else(unclosed)?.0 + 1)
        }
        '0'..='9' | '-' => text.find(|it| !is_in_word(it) && !"+-.".contains(it)),
        _ if is_in_word(first) => text.find(|it| !is_in_word(it)),
        _ => Some(first.len_utf8()),
    };
    Ok(end.unwrap_or(text.len()))
}

fn unquoted(token: &str) -> String {
    let quote = &token[..1];
    token[1..token.len() - 1].replace(&quote.repeat(2), quote)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_values_become_placeholders() {
        let text = r#"größe>=-1.5e+3 and "a b" IN ('it''s?', '', ?) OR attribute_exists (year)"#;
        let mut request = json!({});
        let condition = Condition::parse(text, &[json!({ "B": "YQ==" })]).unwrap();
        condition.add_to(&mut request);
        let expected = json!({
            "SearchConditionExpression": "#n0>=:v0 and #n1 IN (:v1, :v2, :v3) OR attribute_exists (#n2)",
            "ExpressionAttributeNames": { "#n0": "größe", "#n1": "a b", "#n2": "year" },
            "ExpressionAttributeValues": {
                ":v0": { "N": "-1.5e+3" }, ":v1": { "S": "it's?" }, ":v2": { "S": "" }, ":v3": { "B": "YQ==" },
            },
        });
        assert_eq!(request, expected);
        for text in ["a = '", "a = 'b''", "\"a = 1", "a = ?", "a = :b"] {
            assert_eq!(Condition::parse(text, &[]).unwrap_err().exit, 2, "{text}");
        }
        assert!(Condition::parse("a = 1", &[json!({ "N": "1" })]).is_err());
    }

    #[test]
    fn a_default_holds_for_the_whole_condition_unless_that_names_the_attribute() {
        for (text, expected) in [
            ("", "#n0 = :v0"),
            ("shop=2", "#n0=:v0"),
            ("a=1 or a=2", "#n2 = :v2 AND (#n0=:v0 or #n1=:v1)"),
            ("(a=1 or a=2)", "#n2 = :v2 AND (#n0=:v0 or #n1=:v1)"),
        ] {
            let mut condition = Condition::parse(text, &[]).unwrap();
            condition.default_to("shop", &json!({ "N": "1" }));
            assert_eq!(condition.expression, expected);
        }
    }
}
