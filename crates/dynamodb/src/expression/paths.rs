//! Paths that can't be in one expression.

use items::program::{Path, Step};

use crate::Error;

/// Refuses two paths if one contains the other, or if one needs a map where the other needs a list.
pub(crate) fn check(member: &str, paths: &[Path]) -> Result<(), Error> {
    let mut sorted: Vec<_> = paths.iter().enumerate().collect();
    sorted.sort_by_key(|&(_, path)| path);
    // A path is followed by those that it contains, and the members of a map by the elements of the
    // list at the same place. So it is enough to compare neighbours.
    for pair in sorted.windows(2) {
        let ((_, one), (_, two)) = (pair[0], pair[1]);
        if one.attribute != two.attribute {
            continue;
        }
        let common = one
            .steps
            .iter()
            .zip(&two.steps)
            .take_while(|(a, b)| a == b)
            .count();
        let problem = match (one.steps.get(common), two.steps.get(common)) {
            (None, _) | (_, None) => "overlap",
            (Some(Step::Member(_)), Some(Step::Element(_))) => "conflict",
            _ => continue,
        };
        let first = pair[0].0.min(pair[1].0);
        let second = pair[0].0.max(pair[1].0);
        return Err(Error::validation(format!(
            "Invalid {member}: Two document paths {problem} with each other; must remove or rewrite \
             one of these paths; path one: {}, path two: {}",
            text(&paths[first]),
            text(&paths[second])
        )));
    }
    Ok(())
}

/// As DynamoDB's messages write it: `[a, b, [3]]`.
pub(super) fn text(path: &Path) -> String {
    let steps = path.steps.iter().map(|step| match step {
        Step::Member(name) => format!(", {name}"),
        Step::Element(index) => format!(", [{index}]"),
    });
    format!("[{}{}]", path.attribute, steps.collect::<String>())
}
