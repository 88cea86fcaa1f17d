//! Writes items as the text of Amazon Ion, as DynamoDB's exports have them.
//!
//! ```text
//! {id:"ada",age:36.,photo:{{AQI=}},tags:$dynamodb_SS::["a","b"],'first name':null}
//! ```

use std::io::Write as _;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use items::{EncodedItem, Number, ValueRef, View};

/// Without quotes, Ion reads these names as values.
const KEYWORDS: [&str; 4] = ["false", "nan", "null", "true"];

/// Appends an item as a struct, on one line.
pub(super) fn write(item: &EncodedItem, out: &mut Vec<u8>) {
    stint::give_way();
    fields(item.iter(), out);
}

fn fields<'a>(members: impl Iterator<Item = (&'a str, ValueRef<'a>)>, out: &mut Vec<u8>) {
    out.push(b'{');
    separated(members, out, |(name, member), out| {
        symbol(name, out);
        out.push(b':');
        value(member, out);
    });
    out.push(b'}');
}

fn value(it: ValueRef<'_>, out: &mut Vec<u8>) {
    match it.view() {
        View::S(text) => string(text, out),
        View::N(number) => decimal(number, out),
        View::B(bytes) => blob(bytes, out),
        View::SS(members) => list("$dynamodb_SS::", members, out, string),
        View::NS(members) => list("$dynamodb_NS::", members, out, decimal),
        View::BS(members) => list("$dynamodb_BS::", members, out, blob),
        View::Bool(true) => out.extend_from_slice(b"true"),
        View::Bool(false) => out.extend_from_slice(b"false"),
        View::Null => out.extend_from_slice(b"null"),
        View::L(elements) => list("", elements, out, value),
        View::M(members) => fields(members, out),
    }
}

fn list<T>(
    annotation: &str,
    all: impl Iterator<Item = T>,
    out: &mut Vec<u8>,
    write: fn(T, &mut Vec<u8>),
) {
    out.extend_from_slice(annotation.as_bytes());
    out.push(b'[');
    separated(all, out, write);
    out.push(b']');
}

/// Writes all of them, with commas in between.
pub(super) fn separated<T>(
    all: impl Iterator<Item = T>,
    out: &mut Vec<u8>,
    write: impl Fn(T, &mut Vec<u8>),
) {
    for (index, one) in all.enumerate() {
        if index > 0 {
            out.push(b',');
        }
        write(one, out);
    }
}

/// A whole number needs a point or an exponent, or Ion would read an integer. Its last zeros become
/// the exponent, so that no number has more than DynamoDB's 38 digits.
fn decimal(number: Number, out: &mut Vec<u8>) {
    let text = number.to_string();
    let digits = text.trim_end_matches('0');
    let _ = match text.len() - digits.len() {
        _ if text.contains('.') => write!(out, "{text}"),
        zeros @ 1.. if !digits.is_empty() => write!(out, "{digits}d{zeros}"),
        _ => write!(out, "{text}."),
    };
}

fn blob(bytes: &[u8], out: &mut Vec<u8>) {
    let _ = write!(out, "{{{{{}}}}}", BASE64_STANDARD.encode(bytes));
}

fn string(text: &str, out: &mut Vec<u8>) {
    quoted('"', text, out);
}

/// A name with `$` gets quotes too, because `$1` would be the number of a symbol.
fn symbol(name: &str, out: &mut Vec<u8>) {
    let is_plain = name.starts_with(|it: char| !it.is_ascii_digit())
        && name
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || it == '_')
        && !KEYWORDS.contains(&name);
    if is_plain {
        out.extend_from_slice(name.as_bytes());
    } else {
        quoted('\'', name, out);
    }
}

/// It also escapes the characters at which some readers would split the line.
fn quoted(quote: char, text: &str, out: &mut Vec<u8>) {
    out.push(quote as u8);
    for letter in text.chars() {
        if letter.is_control() || matches!(letter, '\u{2028}' | '\u{2029}') {
            let _ = write!(out, "\\u{:04x}", u32::from(letter));
            continue;
        }
        if letter == quote || letter == '\\' {
            out.push(b'\\');
        }
        out.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes());
    }
    out.push(quote as u8);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::attribute::parse_item;
    use crate::json::Json;

    #[test]
    fn each_type_and_each_name_is_written_so_that_ion_reads_it_back() {
        for (json, expected) in [
            (r#""a":{"S":"é\"'\\\n"}"#, r#"a:"é\"'\\\u000a""#),
            (
                r#""a":{"NS":["12","150","0","-0.05","1e125"]}"#,
                "a:$dynamodb_NS::[-0.05,0.,12.,15d1,1d125]",
            ),
            (
                r#""a":{"BS":["","AQI="]}"#,
                "a:$dynamodb_BS::[{{}},{{AQI=}}]",
            ),
            (r#""a":{"SS":["x",""]}"#, r#"a:$dynamodb_SS::["","x"]"#),
            (
                r#""a":{"L":[{"NULL":true},{"BOOL":false},{"M":{}},{"L":[]}]}"#,
                "a:[null,false,{},[]]",
            ),
            (
                r#""null":{"M":{"$1":{"N":"1"},"1a":{"N":"1"},"a'b":{"N":"1"}}}"#,
                r"'null':{'$1':1.,'1a':1.,'a\'b':1.}",
            ),
        ] {
            let json = format!("{{{json}}}");
            let mut out = Vec::new();
            write(
                &parse_item(&Json::parse(json.as_bytes()).unwrap()).unwrap(),
                &mut out,
            );
            assert_eq!(String::from_utf8(out).unwrap(), format!("{{{expected}}}"));
        }
    }
}
