use super::*;
use crate::testing::{n, path, s};
use crate::{EncodedItem, Value};

mod condition;
mod cost;
mod update;

fn constant(value: &Value) -> Op {
    Op::Value(value.into())
}

fn attribute(text: &str) -> Op {
    Op::Attribute(path(text))
}

fn holds(item: &EncodedItem, ops: impl Into<Vec<Op>>) -> bool {
    let program = Program(ops.into());
    assert_eq!(program.check_condition(), Ok(()));
    program.holds(item, &mut 0).unwrap()
}

fn update(item: &EncodedItem, ops: impl Into<Vec<Op>>) -> Result<EncodedItem, UpdateError> {
    let program = Program(ops.into());
    assert_eq!(program.check_update(), Ok(()));
    let new = program.update(item, &mut 0)?;
    assert_eq!(new.check(), Ok(()));
    Ok(new)
}

/// One operation of each kind, in order.
fn all_ops() -> Vec<Op> {
    let path = || path("a.b[3]");
    vec![
        constant(&n("1")),
        Op::Attribute(path()),
        Op::Size,
        Op::IfNotExists(path()),
        Op::ListAppend,
        Op::Add,
        Op::Subtract,
        Op::Equal,
        Op::Less,
        Op::LessOrEqual,
        Op::Greater,
        Op::GreaterOrEqual,
        Op::Between,
        Op::In(2),
        Op::Exists(path()),
        Op::HasKind(Kind::SS),
        Op::BeginsWith,
        Op::Contains,
        Op::And,
        Op::Or,
        Op::Not,
        Op::Set(path()),
        Op::Remove(path()),
        Op::AddTo(path()),
        Op::DeleteFrom(path()),
    ]
}

/// Programs are in the logs of shards.
#[test]
fn encodings_never_change() {
    const PATH: &[u8] = b"\x01a\x02\x00\x01b\x01\x03";
    for (tag, op) in all_ops().into_iter().enumerate() {
        let operand = match &op {
            Op::Value(_) => &b"\x03\x22\xC1\x02"[..],
            Op::In(_) => b"\x02",
            Op::HasKind(_) => b"\x03",
            Op::Attribute(_) | Op::IfNotExists(_) | Op::Exists(_) => PATH,
            _ if op.target().is_some() => PATH,
            _ => b"",
        };
        let expected = [&[tag as u8], operand].concat();
        assert_eq!(postcard::to_vec(&op).unwrap(), expected, "{op:?}");
    }
    let errors = [
        UpdateError::MissingAttribute,
        UpdateError::WrongType,
        UpdateError::InvalidPath,
        UpdateError::NumberOverflow,
        UpdateError::NumberUnderflow,
        UpdateError::TooManyDigits,
        UpdateError::TooLarge,
        UpdateError::TooDeep,
        UpdateError::TooMuchWork,
    ];
    for (tag, error) in errors.into_iter().enumerate() {
        assert_eq!(postcard::to_vec(&error).unwrap(), [tag as u8]);
    }
}

#[test]
fn paths_are_shown_as_in_expressions() {
    for text in ["a", "a.b[3]", "a[0][1].c"] {
        assert_eq!(path(text).to_string(), text);
    }
    assert_eq!(Path::attribute("a.b").to_string(), "a.b");
}

#[test]
fn operations_must_fit_together() {
    let (one, a) = (constant(&n("1")), path("a"));
    let invalid = Err(InvalidProgram::Unbalanced);
    for ops in [
        vec![one.clone()],
        vec![Op::Equal],
        vec![one.clone(), Op::Equal],
        vec![Op::Exists(a.clone()), Op::Exists(a.clone())],
        vec![Op::Exists(a.clone()), Op::And],
        vec![Op::Exists(a.clone()), Op::Exists(a.clone()), Op::Equal],
        vec![one.clone(), one.clone(), Op::In(2)],
        vec![one.clone(), one.clone(), Op::In(u32::MAX)],
        vec![one.clone(), one.clone(), Op::Add, Op::HasKind(Kind::N)],
        vec![Op::Remove(a.clone()), Op::Exists(a.clone())],
    ] {
        assert_eq!(Program(ops.clone()).check_condition(), invalid, "{ops:?}");
        assert_eq!(Program(ops.clone()).check_update(), invalid, "{ops:?}");
    }
    let condition = Program(vec![Op::Exists(a.clone())]);
    let change = Program(vec![Op::Remove(a)]);
    assert_eq!(
        (condition.check_condition(), condition.check_update()),
        (Ok(()), invalid)
    );
    assert_eq!(
        (change.check_condition(), change.check_update()),
        (invalid, Ok(()))
    );
    assert_eq!(Program::default().check_condition(), Ok(()));
    assert_eq!(Program::default().check_update(), Ok(()));
}

#[test]
fn programs_are_limited() {
    let too_many = Program(vec![Op::Remove(path("a")); MAX_OPS + 1]);
    assert_eq!(too_many.check_update(), Err(InvalidProgram::TooLarge));

    let large = constant(&s(&"x".repeat(400_000)));
    let with = |count: u32| {
        let constants = vec![large.clone(); count as usize];
        Program([constants, vec![Op::In(count - 1)]].concat())
    };
    assert_eq!(with(5).check_condition(), Ok(()));
    assert_eq!(with(12).check_condition(), Err(InvalidProgram::TooLarge));

    let deep = (0..32).fold(Value::Null, |value, _| Value::L(vec![value]));
    let damaged: Encoded = postcard::from_bytes(b"\x02\x12a").unwrap();
    for constant in [constant(&deep), Op::Value(damaged)] {
        let program = Program(vec![constant, Op::Set(path("a"))]);
        assert_eq!(
            program.check_update(),
            Err(InvalidProgram::MalformedConstant)
        );
    }
}
