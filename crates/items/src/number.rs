//! Decimal numbers with up to 38 significant digits.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

pub(crate) mod float;
#[cfg(test)]
mod tests;

/// A decimal number with up to 38 significant digits, between 1E-130 and 9.99…E+125 in magnitude,
/// or zero.
///
/// It is kept as bytes that sort like the numbers, with one form for each number:
///
/// * The digits are split into pairs at the decimal point, and pairs of zeros at both ends are left
///   out. Each other pair takes one byte: twice its value, plus 1 if another pair follows.
/// * The first byte gives the position of the first pair: 0x80 for 100^-65 to 0xFF for 100^62.
/// * In negative numbers, all bits are inverted. Zero is 0x80 0x00.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Number([u8; MAX_BYTES]);

/// The position, and 38 digits whose first and last pair have one digit each.
const MAX_BYTES: usize = 21;
/// The first byte of numbers from 1 to 99.
const UNITS: i64 = 0x80 + 65;
const TOO_MANY_DIGITS: u128 = 10_u128.pow(38);

/// Why a text or a result is not a [`Number`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidNumber {
    /// Not the text of a number.
    #[error("not a number")]
    Malformed,
    /// More than 38 significant digits.
    #[error("more than 38 significant digits")]
    TooManyDigits,
    /// The magnitude is above the largest.
    #[error("too large")]
    Overflow,
    /// The magnitude is below the smallest.
    #[error("too small")]
    Underflow,
}

/// The number `digits` × 10^`exponent`, for calculating. Unpacked from a [`Number`], the last digit
/// is not 0.
#[derive(Clone, Copy)]
struct Decimal {
    negative: bool,
    digits: u128,
    exponent: i64,
}

impl Number {
    /// Zero.
    pub const ZERO: Self = {
        let mut bytes = [0; MAX_BYTES];
        bytes[0] = 0x80;
        Self(bytes)
    };

    /// Bytes that sort like the numbers. Those of one number never begin with those of another.
    pub fn as_bytes(&self) -> &[u8] {
        let invert = self.invert();
        let more = |byte: &u8| (byte ^ invert) & 1 == 1;
        let pairs = self.0[1..].iter().take_while(|&byte| more(byte)).count() + 1;
        &self.0[..=pairs]
    }

    /// The inverse of [`Self::as_bytes`].
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Self::measure(bytes)?;
        let mut number = Self([0; MAX_BYTES]);
        number.0.get_mut(..bytes.len())?.copy_from_slice(bytes);
        Some(number)
    }

    /// The [size](Self::size) of the number with these bytes, if they are valid.
    #[inline]
    pub(crate) fn measure(bytes: &[u8]) -> Option<usize> {
        if bytes == [0x80, 0] {
            return Some(1);
        }
        let (&head, pairs) = bytes.split_first()?;
        let invert = if head < 0x80 { 0xFF } else { 0 };
        let (last, others) = pairs.split_last()?;
        let pair = |byte: &u8| (byte ^ invert) / 2;
        let more = |byte: &u8| (byte ^ invert) & 1 == 1;
        let (first_pair, last_pair) = (pair(&pairs[0]), pair(last));
        let zeros = usize::from(first_pair < 10) + usize::from(last_pair.is_multiple_of(10));
        let valid = first_pair > 0
            && (1..100).contains(&last_pair)
            && 2 * pairs.len() - zeros <= 38
            && others.iter().all(|byte| pair(byte) < 100 && more(byte))
            && !more(last);
        let position = i64::from(head ^ invert) - UNITS;
        let pairs_left = usize::try_from(position + 1).unwrap_or(0).min(pairs.len());
        // One digit of the first pair and one of the last can be zeros that don't count. A half of
        // a pair counts as a whole one, unless both are on the same side.
        let shorter = usize::from(zeros == 2 && (pairs_left == 0 || pairs_left == pairs.len()));
        valid.then_some(1 + pairs.len() - shorter + usize::from(invert != 0))
    }

    /// The exact sum.
    pub fn checked_add(self, other: Self) -> Result<Self, InvalidNumber> {
        self.unpack().plus(other.unpack())
    }

    /// The exact difference.
    pub fn checked_sub(self, other: Self) -> Result<Self, InvalidNumber> {
        let mut other = other.unpack();
        other.negative = !other.negative;
        self.unpack().plus(other)
    }

    /// The size that DynamoDB counts: one byte, one for each two digits on either side of the
    /// decimal point, and one for a minus sign. Zeros at both ends don't count.
    pub fn size(&self) -> usize {
        Self::measure(self.as_bytes()).unwrap_or(1)
    }

    /// What to combine each byte with to get that of the positive number.
    fn invert(&self) -> u8 {
        if self.0[0] < 0x80 { 0xFF } else { 0 }
    }

    fn unpack(self) -> Decimal {
        let invert = self.invert();
        let mut number = Decimal {
            negative: invert != 0,
            digits: 0,
            exponent: 2 * (i64::from(self.0[0] ^ invert) - UNITS),
        };
        for byte in &self.0[1..] {
            let (pair, more) = ((byte ^ invert) / 2, (byte ^ invert) & 1 == 1);
            // 38 digits and a zero may not fit.
            let (base, pair) = if more || pair % 10 > 0 {
                (100, pair)
            } else {
                (10, pair / 10)
            };
            number.digits = number.digits * base + u128::from(pair);
            if !more {
                number.exponent += i64::from(base == 10);
                break;
            }
            number.exponent -= 2;
        }
        if number.digits == 0 {
            number.exponent = 0;
        }
        number
    }
}

impl Decimal {
    fn from_integer(negative: bool, magnitude: u64) -> Number {
        let number = Self {
            negative,
            digits: magnitude.into(),
            exponent: 0,
        };
        // Never fails, as 20 digits always fit.
        number.pack().unwrap_or(Number::ZERO)
    }

    fn pack(mut self) -> Result<Number, InvalidNumber> {
        if self.digits == 0 {
            return Ok(Number::ZERO);
        }
        while self.digits.is_multiple_of(10) {
            self.digits /= 10;
            self.exponent = self.exponent.saturating_add(1);
        }
        let Self {
            negative,
            mut digits,
            exponent,
        } = self;
        if digits >= TOO_MANY_DIGITS {
            return Err(InvalidNumber::TooManyDigits);
        }
        let first = exponent.saturating_add(i64::from(digits.ilog10()));
        check_exponent(first)?;
        let position = first.div_euclid(2);
        let pairs = (position - exponent.div_euclid(2) + 1) as usize;

        let mut bytes = [0; MAX_BYTES];
        bytes[0] = (UNITS + position) as u8;
        // An odd exponent leaves one digit for the last pair.
        let (mut base, mut factor) = if exponent % 2 == 0 {
            (100, 1)
        } else {
            (10, 10)
        };
        let mut more = 0;
        for byte in bytes[1..=pairs].iter_mut().rev() {
            *byte = (digits % base * factor * 2) as u8 + more;
            digits /= base;
            (base, factor, more) = (100, 1, 1);
        }
        if negative {
            for byte in &mut bytes[..=pairs] {
                *byte = !*byte;
            }
        }
        Ok(Number(bytes))
    }

    fn plus(self, other: Self) -> Result<Number, InvalidNumber> {
        if self.digits == 0 || other.digits == 0 {
            return if self.digits == 0 { other } else { self }.pack();
        }
        let (high, low) = if self.exponent >= other.exponent {
            (self, other)
        } else {
            (other, self)
        };
        // The last digit of `low` is not 0. So if `high` doesn't fit with the same exponent, the
        // result has more than 38 digits, however far the numbers are apart.
        let digits = u32::try_from(high.exponent - low.exponent)
            .ok()
            .and_then(|shift| 10_u128.checked_pow(shift))
            .and_then(|scale| high.digits.checked_mul(scale))
            .ok_or(InvalidNumber::TooManyDigits)?;
        let (negative, digits) = if high.negative == low.negative {
            let sum = digits.checked_add(low.digits);
            (low.negative, sum.ok_or(InvalidNumber::TooManyDigits)?)
        } else {
            let negative = if digits > low.digits {
                high.negative
            } else {
                low.negative
            };
            (negative, digits.abs_diff(low.digits))
        };
        Self {
            negative,
            digits,
            exponent: low.exponent,
        }
        .pack()
    }
}

/// Whether there are numbers whose first digit has this exponent.
fn check_exponent(exponent: i64) -> Result<(), InvalidNumber> {
    match exponent {
        ..-130 => Err(InvalidNumber::Underflow),
        -130..=125 => Ok(()),
        126.. => Err(InvalidNumber::Overflow),
    }
}

impl FromStr for Number {
    type Err = InvalidNumber;

    fn from_str(text: &str) -> Result<Self, InvalidNumber> {
        let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
        let bytes = unsigned.as_bytes();
        let digits_from = |at: usize| bytes[at..].iter().take_while(|it| it.is_ascii_digit());
        let point = digits_from(0).count();
        let fraction = point + usize::from(bytes.get(point) == Some(&b'.'));
        let end = fraction + digits_from(fraction).count();
        let exponent = match bytes.get(end) {
            _ if point == 0 && end == fraction => None,
            None => Some(0_i64),
            Some(b'e' | b'E') => unsigned[end + 1..].parse().ok(),
            Some(_) => None,
        };
        let exponent = exponent.ok_or(InvalidNumber::Malformed)?;
        let is_nonzero = |byte: &u8| matches!(byte, b'1'..=b'9');
        let Some(first) = bytes[..end].iter().position(is_nonzero) else {
            // DynamoDB checks the exponent with which a zero is written.
            return check_exponent(exponent).map(|()| Self::ZERO);
        };
        let last = bytes[..end].iter().rposition(is_nonzero).unwrap_or(first);
        let place = |at: usize| point.cast_signed() - at.cast_signed() - isize::from(at < point);
        if place(first) - place(last) >= 38 {
            return Err(InvalidNumber::TooManyDigits);
        }
        let exponent = exponent.saturating_add(place(first) as i64);
        check_exponent(exponent)?;

        // With an even exponent, the first pair has only one digit.
        let (mut digits, mut count) = ([0; 2 * MAX_BYTES], usize::from(exponent % 2 == 0));
        for digit in bytes[first..=last].iter().filter(|it| **it != b'.') {
            digits[count] = digit - b'0';
            count += 1;
        }
        let invert = if text.starts_with('-') { 0xFF } else { 0 };
        let (mut number, pairs) = ([0; MAX_BYTES], count.div_ceil(2));
        number[0] = (UNITS + exponent.div_euclid(2)) as u8 ^ invert;
        for (byte, [tens, ones]) in number[1..=pairs].iter_mut().zip(digits.as_chunks::<2>().0) {
            *byte = (tens * 20 + ones * 2 + 1) ^ invert;
        }
        // No pair follows the last one.
        number[pairs] ^= 1;
        Ok(Self(number))
    }
}

impl Serialize for Number {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.as_bytes().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Number {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = Vec::<u8>::deserialize(deserializer)?;
        Self::from_bytes(&bytes).ok_or_else(|| de::Error::custom(InvalidNumber::Malformed))
    }
}

/// The two digits of each pair. With 128 entries, an index of 7 bits needs no check.
static PAIR_DIGITS: [[u8; 2]; 128] = {
    let mut digits = [[0; 2]; 128];
    let mut pair = 0;
    while pair < 100 {
        digits[pair as usize] = [b'0' + pair / 10, b'0' + pair % 10];
        pair += 1;
    }
    digits
};

/// Appends the number with these valid bytes: in full, without an exponent.
#[inline]
pub(crate) fn write_digits(bytes: &[u8], out: &mut Vec<u8>) {
    let (head, pairs) = match bytes {
        [] | [0x80, 0] => return out.push(b'0'),
        [head, pairs @ ..] => (*head, pairs),
    };
    let invert = if head < 0x80 { 0xFF } else { 0 };
    if invert != 0 {
        out.push(b'-');
    }
    let digits = |byte: &u8| PAIR_DIGITS[usize::from((byte ^ invert) / 2)];
    let write_pairs = |out: &mut Vec<u8>, pairs: &[u8]| {
        for byte in pairs {
            out.extend_from_slice(&digits(byte));
        }
    };
    let write_zeros = |out: &mut Vec<u8>, pairs: i64| {
        for _ in 0..pairs {
            out.extend_from_slice(b"00");
        }
    };
    // The number of pairs until the decimal point.
    let point = i64::from(head ^ invert) - UNITS + 1;
    let (whole, fraction) = pairs.split_at((point.max(0) as usize).min(pairs.len()));
    if let Some((first, others)) = whole.split_first() {
        match digits(first) {
            [b'0', ones] => out.push(ones),
            both => out.extend_from_slice(&both),
        }
        write_pairs(out, others);
        write_zeros(out, point - whole.len().cast_signed() as i64);
    } else {
        out.push(b'0');
    }
    if !fraction.is_empty() {
        out.push(b'.');
        write_zeros(out, -point);
        write_pairs(out, fraction);
        out.pop_if(|last| *last == b'0');
    }
}

/// In full, without an exponent.
impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut digits = Vec::with_capacity(2 * MAX_BYTES);
        write_digits(self.as_bytes(), &mut digits);
        f.write_str(&String::from_utf8_lossy(&digits))
    }
}

impl fmt::Debug for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl From<u64> for Number {
    fn from(number: u64) -> Self {
        Decimal::from_integer(false, number)
    }
}

impl From<i64> for Number {
    fn from(number: i64) -> Self {
        Decimal::from_integer(number < 0, number.unsigned_abs())
    }
}
