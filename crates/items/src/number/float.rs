//! The nearest floats of numbers. IEEE 754 defines each step, so all replicas get the same bits.

use super::{Number, UNITS};

/// The powers of 100 that an `f64` has exactly.
const POWERS: [f64; 12] = [
    1.0, 1e2, 1e4, 1e6, 1e8, 1e10, 1e12, 1e14, 1e16, 1e18, 1e20, 1e22,
];

impl Number {
    /// The nearest `f32`, or an infinity.
    pub fn to_f32(&self) -> f32 {
        to_f32(self.as_bytes())
    }

    /// The nearest `f64`.
    pub fn to_f64(&self) -> f64 {
        // With up to 14 digits, there is only one rounding.
        let short = Some(self.as_bytes()).filter(|bytes| bytes.len() <= 8);
        short
            .and_then(approximate)
            .unwrap_or_else(|| self.to_string().parse().unwrap_or_default())
    }
}

/// Whether the number with these bytes becomes a finite `f32`.
#[inline]
pub(crate) fn fits_f32(bytes: &[u8]) -> bool {
    let is_below_1e38 = |&first: &u8| i64::from(first.max(!first)) - UNITS < 19;
    bytes.first().is_some_and(is_below_1e38) || to_f32(bytes).is_finite()
}

/// [`Number::to_f32`] for a number's bytes.
#[inline]
pub(crate) fn to_f32(bytes: &[u8]) -> f32 {
    // Halfway between two `f32`, the error of the approximation could decide.
    let is_clear = |near: &f64| (near.to_bits() % (1 << 29)).abs_diff(1 << 28) > 4;
    if let Some(near) = approximate(bytes).filter(is_clear) {
        return near as f32;
    }
    let number = Number::from_bytes(bytes).unwrap_or(Number::ZERO);
    number.to_string().parse().unwrap_or_default()
}

/// The number after at most two roundings. `None` for many digits or a large exponent.
#[inline]
fn approximate(bytes: &[u8]) -> Option<f64> {
    let (&first, pairs) = bytes.split_first().filter(|(_, pairs)| pairs.len() <= 9)?;
    let (invert, sign) = if first < 0x80 { (0xFF, -1) } else { (0, 1) };
    let digits = pairs.iter().fold(0, |digits, byte| {
        digits * 100 + i64::from((byte ^ invert) / 2)
    });
    if digits == 0 {
        return Some(0.0);
    }
    let exponent = i64::from(first ^ invert) - UNITS + 1 - i64::from(pairs.len() as u8);
    let (digits, power) = (
        (sign * digits) as f64,
        POWERS.get(exponent.unsigned_abs() as usize)?,
    );
    Some(if exponent < 0 {
        digits / power
    } else {
        digits * power
    })
}
