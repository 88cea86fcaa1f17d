use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};

use super::*;
use crate::testing::{any_attributes, any_value, item, s};
use crate::{Attributes, Value};

/// Passes maps and sets in descending order, and each name also with a value that does not count.
fn add(builder: &mut Builder, value: &Value) {
    let open = builder.open();
    match value {
        Value::S(text) => builder.text(text),
        Value::N(number) => builder.number(number),
        Value::B(bytes) => builder.binary(bytes),
        Value::Bool(value) => builder.bool(*value),
        Value::Null => builder.null(),
        Value::SS(set) => {
            for text in set.iter().rev() {
                builder.set_member(text.as_bytes());
            }
            builder.close_set(Kind::SS, open).unwrap();
        }
        Value::NS(set) => {
            for number in set.iter().rev() {
                builder.number_set_member(number);
            }
            builder.close_set(Kind::NS, open).unwrap();
        }
        Value::BS(set) => {
            for bytes in set.iter().rev() {
                builder.set_member(bytes);
            }
            builder.close_set(Kind::BS, open).unwrap();
        }
        Value::L(list) => {
            for element in list {
                add(builder, element);
            }
            builder.close_list(open, list.len());
        }
        Value::M(map) => {
            add_members(builder, map);
            builder.close_map(open);
        }
    }
}

fn add_members(builder: &mut Builder, members: &Attributes) {
    for name in members.keys() {
        builder.name(name);
        builder.text("overwritten");
    }
    for (name, value) in members.iter().rev() {
        builder.name(name);
        add(builder, value);
    }
}

proptest! {
    #![proptest_config(Config { rng_seed: RngSeed::Fixed(1), ..Config::default() })]

    #[test]
    fn parts_in_any_order_are_encoded_like_their_tree(
        items in [any_attributes(), any_attributes()],
        value in any_value(),
    ) {
        let mut builder = Builder::default();
        for attributes in items {
            add_members(&mut builder, &attributes);
            prop_assert_eq!(builder.finish_item(), Some(EncodedItem::encode(&attributes)));
        }
        add(&mut builder, &value);
        prop_assert_eq!(builder.finish_value(), Some(Encoded::from(&value)));
    }
}

#[test]
fn names_with_the_same_prefix_are_sorted_by_the_rest() {
    let names = ["12345678b", "12345678", "a\0", "12345678a", "a", "a\0\0"];
    let mut builder = Builder::default();
    for name in names {
        builder.name(name);
        builder.null();
    }
    let expected = item(names.map(|name| (name, Value::Null)));
    assert_eq!(builder.finish_item(), Some(expected));
}

#[test]
fn a_set_with_equal_members_has_no_result() {
    for members in [&["a", "a"][..], &["b", "a", "b"]] {
        let mut builder = Builder::default();
        let set = builder.open();
        for member in members {
            builder.set_member(member.as_bytes());
        }
        assert_eq!(builder.close_set(Kind::SS, set), Err(Duplicate));
        assert_eq!(builder.finish_value(), None);
    }
}

#[test]
fn empty_members_of_a_set_take_bounded_memory() {
    let mut builder = Builder::with_limit(1000);
    for _ in 0..900 {
        builder.set_member(b"");
    }
    assert_eq!(builder.members.len(), 250);
    assert_eq!(builder.finish_value(), None);
}

#[test]
fn parts_beyond_the_limit_take_no_memory_and_spoil_only_their_item() {
    let mut builder = Builder::with_limit(100);
    let long = "x".repeat(10_000);
    let values = [
        s(&long),
        Value::L(vec![Value::Null; 10_000]),
        Value::L(vec![Value::L(Vec::new()); 10_000]),
        Value::SS((0..10_000).map(|it| it.to_string()).collect()),
    ];
    for value in values {
        builder.name("a");
        add(&mut builder, &value);
        assert_eq!(builder.finish_item(), None);
        assert!(builder.out.capacity() < 300 && builder.members.capacity() < 300);
    }
    builder.name("a");
    builder.text("b");
    assert_eq!(builder.finish_item(), Some(item([("a", s("b"))])));
}
