//! Headings that end with their column's type.
//!
//! AWS's older console writes `price (N)`. Our Download writes `price (number)`, and `note (mixed)`
//! for a column with several types.

use items::Kind;

const WORDS: [(&str, Kind); 10] = [
    ("string", Kind::S),
    ("number", Kind::N),
    ("binary", Kind::B),
    ("boolean", Kind::Bool),
    ("null", Kind::Null),
    ("list", Kind::L),
    ("map", Kind::M),
    ("string set", Kind::SS),
    ("number set", Kind::NS),
    ("binary set", Kind::BS),
];

#[derive(Clone, Copy)]
pub(super) struct TypedHeading<'a> {
    pub(super) name: &'a str,
    /// `None`: the column has several types.
    pub(super) kind: Option<Kind>,
    /// Whether the type is in the words of our Download.
    pub(super) is_ours: bool,
}

pub(super) fn with_type(cell: &str) -> Option<TypedHeading<'_>> {
    let (name, word) = cell.strip_suffix(')')?.rsplit_once(" (")?;
    let ours = WORDS.iter().find(|it| it.0 == word).map(|it| it.1);
    let is_ours = ours.is_some() || word == "mixed";
    let kind = ours.or_else(|| Kind::from_name(word));
    (is_ours || kind.is_some()).then_some(TypedHeading {
        name,
        kind,
        is_ours,
    })
}
