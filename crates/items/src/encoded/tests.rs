use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;
use crate::limits::MAX_ENCODED_ITEM_BYTES;
use crate::testing::{
    any_attributes, any_damaged_item, any_value, attributes, b, bs, item, list, map, n, ns, s, ss,
};

/// These bytes are on disk.
#[test]
fn encodings_never_change() {
    for (value, expected) in [
        (s("ab"), &b"\x12ab"[..]),
        (s(""), b"\x10"),
        (s("123456789012345"), b"\x1F\x00123456789012345"),
        (n("1"), b"\x22\xC1\x02"),
        (b(b"ab"), b"\x32ab"),
        (ss(["b", "", "a"]), b"\x45\x00\x01a\x01b"),
        (ns(["1", "-1"]), b"\x56\x02\x3E\xFD\x02\xC1\x02"),
        (bs([b"b", b"a"]), b"\x64\x01a\x01b"),
        (Value::Bool(false), b"\x70"),
        (Value::Bool(true), b"\x71"),
        (Value::Null, b"\x80"),
        (list([]), b"\x90"),
        (list([Value::Null, s("a")]), b"\x93\x80\x11a"),
        (
            map([("b", Value::Null), ("a", list([]))]),
            b"\xA6\x01a\x90\x01b\x80",
        ),
    ] {
        assert_eq!(Encoded::from(&value).0, expected, "{value:?}");
    }
    let long = Encoded::from(&b(&[7; 15 + 300]));
    assert_eq!(long.0[..4], *b"\x3F\xAC\x02\x07");

    let item = item([("b", s("x")), ("a", n("0"))]);
    assert_eq!(item.as_bytes(), &b"\0\0\x04\x01a\x22\x80\0\x01b\x11x"[..]);
    assert_eq!(
        postcard::to_vec(&item).unwrap(),
        [&[12], &item.as_bytes()[..]].concat()
    );
    assert_eq!(EncodedItem::encode(&Attributes::new()).as_bytes(), &b""[..]);
}

#[test]
fn binary_items_take_their_exact_length() {
    for length in [0, 14, 15, 142, 143, 300, 100_000] {
        let value = vec![7; length];
        let expected = item([("key", b(b"k")), ("value", b(&value))]);
        let binary = EncodedItem::of_binary(&[("key", b"k"), ("value", &value)]);
        assert_eq!(binary, expected);

        let scalars = [("key", Kind::B, &b"k"[..]), ("value", Kind::B, &value)];
        let lengths = layout::bytes_length(3) + layout::value_length(1);
        let lengths = lengths + layout::bytes_length(5) + layout::value_length(length);
        assert_eq!(
            EncodedItem::of_scalars(scalars.into_iter()),
            Some(binary.clone())
        );
        assert_eq!(binary.as_bytes().len(), SIZE_BYTES + lengths);
    }
}

#[test]
fn attributes_are_found_without_decoding() {
    let item = item([("l", list([n("1"), s("two")])), ("m", Value::Null)]);
    assert_eq!(item.get("m").unwrap().to_value(), Value::Null);
    assert_eq!(
        (item.get("a"), item.get("ll"), item.get("z")),
        (None, None, None)
    );
}

#[test]
fn lengths_are_those_of_dynamodb() {
    for (value, length) in [
        // Measured with AWS.
        (s("é𝄞"), Some(3)),
        (s("abc"), Some(3)),
        (b("é𝄞".as_bytes()), Some(6)),
        (ns(["1", "2"]), Some(2)),
        (list([Value::Null]), Some(1)),
        (map([]), Some(0)),
        (n("100"), None),
        (Value::Bool(true), None),
        (Value::Null, None),
    ] {
        assert_eq!(Encoded::from(&value).as_value().len(), length, "{value:?}");
    }
}

#[test]
fn sizes_are_those_of_dynamodb() {
    for (value, size) in [
        (s("é"), 2),
        (Value::Null, 1),
        (Value::Bool(true), 1),
        (list([]), 3),
        (list([s("a"), Value::Null]), 7),
        (map([("ab", s("c"))]), 7),
        (ss(["a", "bc"]), 3),
        (ns(["1", "123456"]), 6),
    ] {
        assert_eq!(value.size(), size, "{value:?}");
        assert_eq!(Encoded::from(&value).as_value().size(), size, "{value:?}");
    }
    assert_eq!(item([("ab", s("c"))]).size(), 3);
}

#[test]
fn other_forms_are_refused() {
    for bytes in [
        &b""[..],
        b"\x00",
        b"\x72",
        b"\x81",
        b"\x11",
        b"\x11ab",
        // A length in more bytes than needed
        b"\x1F\x80\x00123456789012345",
        b"\x11\xFF",
        b"\x22\xC1\x00",
        // An empty set, a duplicate, a wrong order
        b"\x40",
        b"\x44\x01a\x01a",
        b"\x44\x01b\x01a",
        b"\xA6\x01b\x80\x01a\x80",
        b"\xA6\x01a\x80\x01a\x80",
    ] {
        assert_eq!(
            Encoded(Bytes::from_static(bytes)).check(),
            Err(Malformed),
            "{bytes:?}"
        );
    }
    for bytes in [
        &b"\0\0\0"[..],
        b"\0\0\x03\x01a\x11x",
        b"\0\0\x02\x01a\x11",
        b"\0",
    ] {
        let item = EncodedItem::from_bytes(Bytes::from_static(bytes));
        assert_eq!(item.check(), Err(Malformed), "{bytes:?}");
    }
}

#[test]
fn limits_are_checked() {
    let item_of = |length: usize| item([("a", b(&vec![0; length]))]);
    assert_eq!(item_of(MAX_ITEM_BYTES - 1).check(), Ok(()));
    assert_eq!(item_of(MAX_ITEM_BYTES).check(), Err(Malformed));

    let nested = |containers| (0..containers).fold(Value::Null, |value, _| list([value]));
    assert_eq!(item([("a", nested(31))]).check(), Ok(()));
    assert_eq!(item([("a", nested(32))]).check(), Err(Malformed));
}

/// The longest encodings, compared with the size as an element of a list: sets of short members.
#[test]
fn no_legal_item_has_a_longer_encoding() {
    let set = |members: u8| Value::BS((0..members).map(|byte| vec![byte].into()).collect());
    let mut values: Vec<Value> = (1..=255).map(set).collect();
    values.extend([
        bs([b""]),
        s(""),
        n("0"),
        ns(["0"]),
        list([]),
        map([]),
        map([("", s(""))]),
    ]);
    for value in &values {
        assert!(fits_bound(value), "{value:?}");
    }

    let worst = set(7);
    let count = (MAX_ITEM_BYTES - 4) / (1 + worst.size());
    let long_list = attributes([("a", Value::L(vec![worst.clone(); count]))]);
    // For an attribute, DynamoDB doesn't count the additional byte. But there are few short names.
    let letters = ('\0'..='\x7F').map(String::from);
    let pairs = letters
        .clone()
        .flat_map(|a| letters.clone().map(move |b| a.clone() + &b));
    let short_names = letters
        .clone()
        .chain(pairs)
        .map(|name| (name, worst.clone()))
        .collect();
    for attributes in [long_list, short_names] {
        let item = EncodedItem::encode(&attributes);
        assert_eq!(item.check(), Ok(()));
        assert!(item.as_bytes().len() <= MAX_ENCODED_ITEM_BYTES);
    }
}

/// Whether a list of such values has no longer encoding than [`MAX_ENCODED_ITEM_BYTES`] allows.
fn fits_bound(value: &Value) -> bool {
    Encoded::from(value).0.len() * 4 <= (1 + value.size()) * 9
}

proptest! {
    #[test]
    fn items_round_trip(attributes in any_attributes()) {
        let item = EncodedItem::encode(&attributes);
        prop_assert_eq!(item.check(), Ok(()));
        prop_assert_eq!(&item.decode(), &attributes);
        let size = attributes.iter().map(|(name, value)| name.len() + value.size());
        prop_assert_eq!(item.size(), size.sum::<usize>());
        for (name, value) in &attributes {
            prop_assert_eq!(&item.get(name).unwrap().to_value(), value);
        }
        let copy: EncodedItem = postcard::from_bytes(&postcard::to_vec(&item).unwrap()).unwrap();
        prop_assert_eq!(copy, item);
    }

    #[test]
    fn equal_values_have_equal_bytes(a in any_value(), b in any_value()) {
        let (encoded_a, encoded_b) = (Encoded::from(&a), Encoded::from(&b));
        prop_assert_eq!(a == b, encoded_a == encoded_b);
        prop_assert!(fits_bound(&a));
    }

    /// Bytes that pass the check are what `encode` would write.
    #[test]
    fn damaged_bytes_do_no_harm(item in any_damaged_item()) {
        let decoded = item.decode();
        let names: BTreeSet<&str> = item.iter().map(|(name, _)| name).collect();
        for name in names {
            item.get(name);
        }
        for (_, value) in &item {
            let _ = (value.len(), value.size());
        }
        if item.check().is_ok() {
            prop_assert_eq!(EncodedItem::encode(&decoded), item);
        }
    }
}

/// A damaged item may seem to have any number of levels.
#[test]
fn deep_damage_does_not_overflow_the_stack() {
    let mut bytes = Vec::new();
    for _ in 0..20_000 {
        let start = 0;
        layout::close(&mut bytes, Kind::L, start);
    }
    let value = ValueRef::new(&bytes);
    assert_eq!(value.size(), 0);
    // The recursion ends.
    value.to_value();
}
