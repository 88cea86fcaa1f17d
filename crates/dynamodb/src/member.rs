//! Members of requests about items. Their errors do not repeat the value, unlike those of
//! operations on tables (see [`constraints`](crate::constraints)).

use std::fmt::Display;
use std::ops::RangeInclusive;

use model::Consistency;

use crate::Error;
use crate::constraints::{one_of, outside};
use crate::json::Json;

/// The choices of the member `ReturnValues`.
pub(crate) const RETURN_VALUES: [&str; 5] =
    ["ALL_NEW", "UPDATED_OLD", "ALL_OLD", "NONE", "UPDATED_NEW"];

/// A member that must be there.
pub(crate) fn required<'r, 'a>(request: &'r Json<'a>, name: &str) -> Result<&'r Json<'a>, Error> {
    request.as_object()?;
    let member = request.get(name);
    member.ok_or_else(|| Error::constraint(name, "Member must not be null"))
}

/// A string, if it is there.
pub(crate) fn text<'r>(request: &'r Json<'_>, name: &str) -> Result<Option<&'r str>, Error> {
    request.get(name).map(Json::as_str).transpose()
}

/// A boolean that is false unless it is there.
pub(crate) fn flag(request: &Json<'_>, name: &str) -> Result<bool, Error> {
    request.get(name).map_or(Ok(false), Json::as_bool)
}

/// The member `ConsistentRead`.
pub(crate) fn consistency(request: &Json<'_>) -> Result<Consistency, Error> {
    let consistent = flag(request, "ConsistentRead")?;
    Ok(Consistency::strong_if(consistent))
}

/// One of these texts, if it is there.
pub(crate) fn choice(
    request: &Json<'_>,
    name: &str,
    choices: &[&'static str],
) -> Result<Option<&'static str>, Error> {
    let Some(text) = text(request, name)? else {
        return Ok(None);
    };
    let choice = one_of(text, choices).map_err(|rule| Error::constraint(name, &rule))?;
    Ok(Some(choice))
}

/// An integer in this range, if it is there.
pub(crate) fn integer(
    request: &Json<'_>,
    name: &str,
    range: RangeInclusive<u32>,
) -> Result<Option<u32>, Error> {
    let Some(member) = request.get(name) else {
        return Ok(None);
    };
    let value = member.as_integer("Integer")?;
    let (min, max) = range.into_inner();
    check_range("value", name, value, min.into()..=max.into())?;
    Ok(u32::try_from(value).ok())
}

/// The length of an array, an object or a string, which must be in this range.
pub(crate) fn check_length(name: &str, length: usize, max: usize) -> Result<(), Error> {
    check_range("length", name, length, 1..=max)
}

pub(crate) fn check_range<T: Copy + PartialOrd + Display>(
    what: &str,
    name: &str,
    value: T,
    range: RangeInclusive<T>,
) -> Result<(), Error> {
    match outside(what, value, &range) {
        Some(rule) => Err(Error::constraint(name, &rule)),
        None => Ok(()),
    }
}
