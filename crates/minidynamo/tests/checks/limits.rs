//! Generates `docs/reference/limits.md` from `limits.template` and the code that enforces the limits.
//!
//! Most of the constants are private, so their values are read from the source text. In the
//! template, `{UNIT CRATE/MODULE NAME}` stands for a constant. For a limit that has no name, write
//! the code around it in place of `NAME`, with `…` for the value. `UNIT` is the unit in the code:
//! `n`, `bytes`, `s` or `ms`. A `Duration` counts as `ms`. A file that is not Rust needs its path
//! below `crates`.

use std::fs;

use crate::checkout::root;
use crate::references::check_page;

const SIZES: [(i64, &str); 4] = [
    (1 << 30, "GiB"),
    (1 << 20, "MiB"),
    (1 << 10, "KiB"),
    (1, "bytes"),
];
const TIMES: [(i64, &str); 4] = [
    (86_400_000, "days"),
    (3_600_000, "hours"),
    (60_000, "minutes"),
    (1000, "s"),
];

#[test]
fn the_page_of_limits_is_up_to_date() {
    let mut parts = include_str!("limits.template").split('{');
    let mut body = parts.next().unwrap().to_owned();
    for part in parts {
        let (placeholder, text) = part.split_once('}').expect(part);
        body += &fill(placeholder);
        body += text;
    }
    check_page(
        "limits.md",
        "Limits",
        "the code that enforces the limits",
        &body,
    );
}

/// The text for a placeholder: a value, a range or a list of choices.
fn fill(placeholder: &str) -> String {
    let (unit, rest) = placeholder.split_once(' ').expect(placeholder);
    let (module, name) = rest.split_once(' ').expect(placeholder);
    let code = find(module, name);
    let (values, word) = match code.strip_prefix('[') {
        Some(list) => (list.trim_end_matches(']').split(", "), " or "),
        None => (code.split("..="), " to "),
    };
    let values = values.map(|it| show(evaluate(module, it), unit));
    values.collect::<Vec<_>>().join(word)
}

/// The expression of a constant, or the code at the `…` of a pattern. There must be exactly one.
fn find(module: &str, name: &str) -> String {
    let path = if module.contains('.') {
        format!("crates/{module}")
    } else {
        format!("crates/{}.rs", module.replacen('/', "/src/", 1))
    };
    let source = fs::read_to_string(root().join(&path)).expect(&path);
    let source = source.split_whitespace().collect::<Vec<_>>().join(" ");
    let declaration = format!("const {name}:");
    let (before, after) = name.split_once('…').unwrap_or((&declaration, ";"));
    let [_, mut rest] = source.split(before).collect::<Vec<_>>()[..] else {
        panic!("limits.template needs `{name}` to be a number, or to occur once in {path}");
    };
    if before == declaration {
        rest = rest.split_once(" = ").expect(name).1;
    }
    rest.split_once(after).expect(name).0.to_owned()
}

/// Knows `<<`, `*`, durations, whole numbers and the module's constants. Panics on anything else.
fn evaluate(module: &str, code: &str) -> i64 {
    let value = |code| evaluate(module, code);
    let argument = |call| code.strip_prefix(call)?.strip_suffix(')');
    if let Some(millis) = argument("Duration::from_millis(") {
        value(millis)
    } else if let Some(seconds) = argument("Duration::from_secs(") {
        value(seconds) * 1000
    } else if let Some(minutes) = argument("Duration::from_mins(") {
        value(minutes) * 60_000
    } else if let Some(hours) = argument("Duration::from_hours(") {
        value(hours) * 3_600_000
    } else if let Some((left, right)) = code.rsplit_once(" << ") {
        value(left) << value(right)
    } else if let Some((left, right)) = code.rsplit_once(" * ") {
        value(left) * value(right)
    } else if let Some(inner) = code.strip_suffix(" as u64") {
        value(inner)
    } else if let Ok(number) = code.trim_end_matches(".0").replace('_', "").parse() {
        number
    } else if let Some((path, name)) = code.rsplit_once("::") {
        evaluate(&path.replace("::", "/"), name)
    } else {
        evaluate(module, &find(module, code))
    }
}

/// Writes a value in the largest unit that shows it exactly. One day is "24 hours".
fn show(value: i64, unit: &str) -> String {
    let (units, least) = match unit {
        "n" if value < 1000 => return value.to_string(),
        "n" => return format!("{},{:03}", show(value / 1000, "n"), value % 1000),
        "s" => return show(value * 1000, "ms"),
        "ms" => (TIMES, 2),
        "bytes" => (SIZES, 1),
        _ => panic!("limits.template has the unknown unit `{unit}`"),
    };
    let fits = |(size, _): &(i64, &str)| value % size == 0 && value / size >= least;
    let (size, name) = units.into_iter().find(fits).unwrap_or((1, unit));
    format!("{} {name}", show(value / size, "n"))
}
