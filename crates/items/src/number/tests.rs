use std::cmp::Ordering;

use proptest::prelude::*;

use super::*;
use crate::testing::{any_number, number};

#[test]
fn texts_are_read_like_in_dynamodb() {
    let nines = "9".repeat(38);
    for (text, expected) in [
        ("+5", "5"),
        (".5", "0.5"),
        ("5.", "5"),
        ("1.e5", "100000"),
        ("1E+2", "100"),
        ("0042.1200", "42.12"),
        ("-0", "0"),
        ("-0.00", "0"),
        ("1.0", "1"),
        ("-120e-4", "-0.012"),
        ("0e125", "0"),
        ("0e-130", "0"),
        (&"0".repeat(1000), "0"),
        (&nines, &nines),
        (&format!("{nines}000"), &format!("{nines}000")),
        (&format!("0.{nines}"), &format!("0.{nines}")),
        ("1e125", &format!("1{}", "0".repeat(125))),
        ("1e-130", &format!("0.{}1", "0".repeat(129))),
        ("0.00001e-125", &format!("0.{}1", "0".repeat(129))),
        (
            &format!("9.{}e125", &nines[1..]),
            &format!("{nines}{}", "0".repeat(88)),
        ),
    ] {
        let number: Number = text
            .parse()
            .unwrap_or_else(|error| panic!("{text}: {error}"));
        assert_eq!(number.to_string(), expected, "{text}");
    }
}

#[test]
fn invalid_texts_are_refused() {
    use InvalidNumber::{Malformed, Overflow, TooManyDigits, Underflow};
    let too_long = format!("1{}1", "0".repeat(37));
    for (text, expected) in [
        ("", Malformed),
        (" 1", Malformed),
        ("1 ", Malformed),
        ("1e", Malformed),
        ("e1", Malformed),
        (".", Malformed),
        ("+", Malformed),
        ("+-1", Malformed),
        ("1e+-1", Malformed),
        ("NaN", Malformed),
        ("Infinity", Malformed),
        ("0x10", Malformed),
        ("1.2.3", Malformed),
        ("1_000", Malformed),
        ("٣", Malformed),
        ("1e9223372036854775808", Malformed),
        ("1e9223372036854775807", Overflow),
        ("10e9223372036854775807", Overflow),
        ("0.1e-9223372036854775808", Underflow),
        ("1e126", Overflow),
        ("-1e126", Overflow),
        ("9.9e-131", Underflow),
        ("0e126", Overflow),
        ("0e-131", Underflow),
        (&too_long, TooManyDigits),
        (&"1".repeat(1000), TooManyDigits),
    ] {
        assert_eq!(text.parse::<Number>(), Err(expected), "{text}");
    }
}

#[test]
fn sizes_are_those_of_dynamodb() {
    for (text, size) in [
        ("0", 1),
        ("1", 2),
        ("-1", 3),
        ("100", 2),
        ("3.14159", 5),
        ("123456", 4),
        ("1E125", 2),
        ("1e-130", 2),
        ("0.0012", 2),
        ("10.01", 3),
    ] {
        assert_eq!(number(text).size(), size, "{text}");
    }
}

proptest! {
    #[test]
    fn the_text_is_what_fmt_makes_of_digits_and_exponent(number in any_number()) {
        let Decimal { negative, digits, exponent } = number.unpack();
        let places = exponent.unsigned_abs() as usize;
        let mut text = format!("{digits}{:0<places$}", "");
        if exponent < 0 {
            text = format!("{digits:0>width$}", width = places + 1);
            text.insert(text.len() - places, '.');
        }
        prop_assert_eq!(number.to_string(), "-".repeat(negative.into()) + &text);
    }

    #[test]
    fn sizes_follow_the_digits(number in any_number()) {
        let text = number.to_string();
        let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
        let mut whole = whole.trim_start_matches(['-', '0']);
        let mut fraction = fraction;
        if fraction.is_empty() {
            whole = whole.trim_end_matches('0');
        }
        if whole.is_empty() {
            fraction = fraction.trim_start_matches('0');
        }
        let digits = whole.len().div_ceil(2) + fraction.len().div_ceil(2);
        prop_assert_eq!(number.size(), 1 + digits + usize::from(number < Number::ZERO));
    }
}

/// These bytes are on disk, also as keys.
#[test]
fn bytes_never_change() {
    for (text, bytes) in [
        ("0", &[0x80, 0][..]),
        ("1", &[0xC1, 2]),
        ("99", &[0xC1, 198]),
        ("100", &[0xC2, 2]),
        ("1234", &[0xC2, 25, 68]),
        ("0.5", &[0xC0, 100]),
        ("-1", &[0x3E, 253]),
        ("-12.5", &[0x3E, 230, 155]),
        ("1e-130", &[0x80, 2]),
        ("9e125", &[0xFF, 180]),
    ] {
        assert_eq!(number(text).as_bytes(), bytes, "{text}");
    }
}

#[test]
fn integers() {
    for integer in [0, 1, -1, 10, 100, i64::MAX, i64::MIN] {
        let number = Number::from(integer);
        assert_eq!(number.to_string(), integer.to_string());
    }
    assert_eq!(Number::from(u64::MAX).to_string(), u64::MAX.to_string());
}

#[test]
fn sums_are_exact_or_refused() {
    let add = |a: &str, b: &str| number(a).checked_add(number(b));
    assert_eq!(add("0.1", "0.2"), Ok(number("0.3")));
    assert_eq!(add("1", "1e100"), Err(InvalidNumber::TooManyDigits));
    assert_eq!(add("1e38", "-1"), Ok(number(&"9".repeat(38))));
    assert_eq!(add(&"9".repeat(38), "1"), Ok(number("1e38")));
    assert_eq!(add("9e125", "1e125"), Err(InvalidNumber::Overflow));
    assert_eq!(add("1.1e-130", "-1e-130"), Err(InvalidNumber::Underflow));
}

/// A number as an integer multiple of 10^-170: its decimal digits, the lowest first.
struct Model {
    negative: bool,
    digits: Vec<i8>,
}

impl Model {
    fn new(number: Number) -> Self {
        let text = number.to_string();
        let digits = text.trim_start_matches('-');
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
        let text_digits = format!("{whole:0>130}{fraction:0<170}");
        Self {
            negative: text.starts_with('-'),
            digits: text_digits
                .bytes()
                .rev()
                .map(|digit| (digit - b'0').cast_signed())
                .collect(),
        }
    }

    fn plus(&self, other: &Self) -> Self {
        let signed = |model: &Self, digit: i8| if model.negative { -digit } else { digit };
        let sum = |sign: i8| {
            let mut carry = 0;
            let pairs = self.digits.iter().zip(&other.digits);
            let digits = pairs.map(|(&a, &b)| {
                let digit = sign * (signed(self, a) + signed(other, b)) + carry;
                carry = digit.div_euclid(10);
                digit.rem_euclid(10)
            });
            let digits: Vec<i8> = digits.collect();
            (digits, carry)
        };
        let (digits, carry) = sum(1);
        let negative = carry < 0;
        let digits = if negative { sum(-1).0 } else { digits };
        Self { negative, digits }
    }

    fn to_number(&self) -> Result<Number, InvalidNumber> {
        let sign = if self.negative { "-" } else { "" };
        let digits: String = self.digits.iter().rev().map(i8::to_string).collect();
        format!("{sign}{}.{}", &digits[..130], &digits[130..]).parse()
    }
}

proptest! {
    #[test]
    fn texts_and_bytes_round_trip(number in any_number()) {
        prop_assert_eq!(number.to_string().parse(), Ok(number));
        prop_assert_eq!(Number::from_bytes(number.as_bytes()), Some(number));
    }

    #[test]
    fn arithmetic_and_order_follow_the_model(a in any_number(), b in any_number()) {
        let (model_a, mut model_b) = (Model::new(a), Model::new(b));
        prop_assert_eq!(a.checked_add(b), model_a.plus(&model_b).to_number());
        model_b.negative = !model_b.negative;
        let difference = model_a.plus(&model_b);
        prop_assert_eq!(a.checked_sub(b), difference.to_number());

        let order = if difference.negative {
            Ordering::Less
        } else if difference.digits.iter().all(|&digit| digit == 0) {
            Ordering::Equal
        } else {
            Ordering::Greater
        };
        prop_assert_eq!(a.cmp(&b), order);
        prop_assert_eq!(a.as_bytes().cmp(b.as_bytes()), order);
        prop_assert!(a == b || !a.as_bytes().starts_with(b.as_bytes()));
    }

    /// No other bytes are accepted than those of a number, and each number has one form.
    #[test]
    fn bytes_are_checked(first: u8, rest in proptest::collection::vec(0_u8..220, 0..22), last: u8) {
        let bytes = [&[first], &rest[..], &[last]].concat();
        if let Some(number) = Number::from_bytes(&bytes) {
            prop_assert_eq!(number.as_bytes(), &bytes[..]);
            prop_assert_eq!(number.to_string().parse(), Ok(number));
        }
    }
}

fn assert_rounds_like_its_text(text: &str) {
    let number: Number = text.parse().unwrap();
    let expected: (f32, f64) = (text.parse().unwrap(), text.parse().unwrap());
    assert_eq!((number.to_f32(), number.to_f64()), expected, "{text}");
    assert_eq!(float::fits_f32(number.as_bytes()), expected.0.is_finite());
}

#[test]
fn floats_are_rounded_correctly_at_their_limits() {
    for text in [
        "0",
        "1e-130",
        "7e-46",
        "7.1e-46",
        "1.17549435e-38",
        "16777217",
        "16777217.000000000000000000001",
        "9007199254740993",
        "3.4028235e38",
        "-3.4028236e38",
        "9.9e125",
    ] {
        assert_rounds_like_its_text(text);
    }
}

proptest! {
    #[test]
    fn texts_give_the_same_numbers_as_calculations_and_the_nearest_floats(
        negative: bool, whole in "[0-9]{0,19}", fraction in "[0-9]{1,19}", exponent in -70..70_i64,
    ) {
        let text = format!("{}{whole}.{fraction}e{exponent}", if negative { "-" } else { "" });
        let digits = format!("{whole}{fraction}").parse().unwrap();
        let exponent = exponent - i64::try_from(fraction.len()).unwrap();
        prop_assert_eq!(text.parse::<Number>(), Decimal { negative, digits, exponent }.pack());
        assert_rounds_like_its_text(&text);
    }

    #[test]
    fn numbers_between_two_floats_are_rounded_once(bits in 0..f32::MAX.to_bits()) {
        let [low, high] = [bits, bits + 1].map(|bits| f64::from(f32::from_bits(bits)));
        for digits in 0..38 {
            assert_rounds_like_its_text(&format!("{:.digits$e}", low.midpoint(high)));
        }
    }
}
