//! Draws the headline ratios as bars that begin at 1, on a logarithmic scale.

use super::{line, rectangle, text};
use crate::ratios::Quantity;
use crate::report::Comparison;

const ROW: f64 = 20.0;
/// The place of the ratio 1, and the distance from there to 2.
const ONE: f64 = 780.0;
const DOUBLING: f64 = 40.0;
/// Bars end after so many doublings.
const DOUBLINGS: f64 = 3.0;

/// The elements below `top`, and their height.
pub(super) fn draw(comparison: &Comparison, top: f64) -> (String, f64) {
    let mut svg = String::new();
    let rows = comparison.ratios.iter().filter(|row| row.headline);
    let mut y = top;
    for row in rows {
        y += ROW;
        let ratio = row.measured.median;
        let end = ONE + DOUBLING * ratio.log2().clamp(-DOUBLINGS, DOUBLINGS);
        let fill = match row.quantity {
            Quantity::Rate => "#2563a8",
            _ => "#8fb4dc",
        };
        text(&mut svg, 16.0, y + 4.0, "start", "", &row.name);
        rectangle(
            &mut svg,
            end.min(ONE),
            y - 7.0,
            (end - ONE).abs(),
            14.0,
            fill,
        );
        let label = format!("{ratio:.2} ×");
        text(&mut svg, end.max(ONE) + 6.0, y + 4.0, "start", "", &label);
    }
    if svg.is_empty() {
        return (svg, 0.0);
    }
    let title = format!(
        "ratios: more is better for rates (dark), less for the others (light). Many items are {}",
        comparison.setting.conditions.many_items
    );
    text(&mut svg, 16.0, top, "start", "font-weight=\"bold\"", &title);
    line(
        &mut svg,
        (ONE, top + ROW / 2.0),
        (ONE, y + ROW / 2.0),
        "#555",
    );
    (svg, y + ROW - top)
}
