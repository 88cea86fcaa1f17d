use base64::engine::general_purpose::STANDARD;
use proptest::prelude::*;
use serde_json::json;

use super::*;
use crate::testing::{any_attributes, any_damaged_item, b, item, list, s, ss};
use crate::{EncodedItem, Value, ValueRef, View};

/// The reference: `serde_json` writes each scalar of the item's view.
fn object<'a>(members: impl Iterator<Item = (&'a str, ValueRef<'a>)>, levels: usize) -> String {
    let members = members.map(|(name, it)| format!("{}:{}", json!(name), value(it, levels)));
    format!("{{{}}}", members.collect::<Vec<_>>().join(","))
}

fn value(it: ValueRef<'_>, levels: usize) -> String {
    let Some(below) = levels.checked_sub(1) else {
        return json!({"NULL": true}).to_string();
    };
    let texts = |texts: Vec<String>| json!(texts).to_string();
    let body = match it.view() {
        View::S(text) => json!(text).to_string(),
        View::N(number) => json!(number.to_string()).to_string(),
        View::B(bytes) => json!(STANDARD.encode(bytes)).to_string(),
        View::SS(set) => texts(set.map(str::to_owned).collect()),
        View::NS(set) => texts(set.map(|it| it.to_string()).collect()),
        View::BS(set) => texts(set.map(|it| STANDARD.encode(it)).collect()),
        View::Bool(value) => value.to_string(),
        View::Null => true.to_string(),
        View::L(all) => format!(
            "[{}]",
            all.map(|it| value(it, below)).collect::<Vec<_>>().join(",")
        ),
        View::M(members) => object(members, below),
    };
    format!(r#"{{"{}":{body}}}"#, it.kind().name())
}

fn assert_like_serde(item: &EncodedItem) {
    let mut out = b"[".to_vec();
    write(item.as_bytes(), &mut out);
    let expected = format!("[{}", object(item.iter(), MAX_DEPTH));
    assert_eq!(String::from_utf8(out).unwrap(), expected);
}

fn with_text(text: &str) -> EncodedItem {
    item([(text, s(text)), ("~", ss([text])), ("~~", s(text))])
}

proptest! {
    #[test]
    fn any_item_gets_the_bytes_that_serde_writes(
        attributes in any_attributes(),
        damaged in any_damaged_item(),
        text in r"([ -~]{0,40}(?s:.|[\x00-\x22\\]){0,3}){0,4}",
    ) {
        assert_like_serde(&EncodedItem::encode(&attributes));
        assert_like_serde(&damaged);
        assert_like_serde(&with_text(&text));
    }
}

#[test]
fn each_character_is_escaped_at_each_place_of_a_chunk() {
    for character in '\0'..='\u{ff}' {
        for before in 0..=2 * CHUNK {
            for after in [0, 1, CHUNK] {
                let text = format!("{}{character}{}", "a".repeat(before), " ".repeat(after));
                assert_like_serde(&with_text(&text));
            }
        }
    }
}

#[test]
fn a_short_text_is_written_at_each_distance_from_the_end_of_its_item() {
    for length in 0..=CHUNK + 1 {
        for after in 0..=CHUNK {
            let text = &"abcdefghijklmnopqrstuvwxyz"[..length];
            assert_like_serde(&item([("a", s(text)), ("b", s(&"-".repeat(after)))]));
        }
    }
}

#[test]
fn binary_values_of_each_length_become_base64() {
    let bytes: Vec<u8> = (0..=u8::MAX).collect();
    for length in 0..=bytes.len() {
        assert_like_serde(&item([("a", b(&bytes[..length]))]));
    }
}

#[test]
fn levels_beyond_the_limit_become_null() {
    for levels in [MAX_DEPTH - 1, MAX_DEPTH] {
        let nested = (0..levels).fold(Value::Bool(true), |inner, _| list([inner]));
        assert_like_serde(&item([("a", nested)]));
    }
}
