//! The variable that keeps the way back to an earlier release open.
//!
//! It is no flag and no key of the file, because that release would refuse those.

use model::Level;
use model::level::{COMPATIBLE_WITH, EARLIER_RELEASES, LAST_RELEASE};

use crate::failure::Failure;

const THIS_RELEASE: &str = env!("CARGO_PKG_VERSION");

/// The level that this process announces.
pub(crate) fn level() -> Result<Level, Failure> {
    let value = std::env::var_os(COMPATIBLE_WITH);
    value.map_or(Ok(Level::CURRENT), |it| level_of(&it.to_string_lossy()))
}

pub(crate) fn is_set() -> bool {
    std::env::var_os(COMPATIBLE_WITH).is_some()
}

/// Says whether the data stays readable for an earlier release, after a start with this level.
pub(crate) fn way_back(level: Level) -> String {
    match level.way_back() {
        Some(release) => {
            format!("a start keeps the way back to {release}, or fails if that is closed already")
        }
        None => format!(
            "a start keeps no way back to {LAST_RELEASE}, as {COMPATIBLE_WITH} does not ask for it"
        ),
    }
}

/// Unlike other variables, an empty one is refused: a gap in a template must not close the way
/// back for good.
fn level_of(release: &str) -> Result<Level, Failure> {
    match EARLIER_RELEASES.iter().find(|(name, _)| *name == release) {
        Some(&(_, level)) => Ok(level),
        // An operator sets it before the next upgrade, and keeps it on the way back from there.
        None if release == THIS_RELEASE => Ok(Level::CURRENT),
        None => Err(Failure::usage(format!(
            "{COMPATIBLE_WITH} is {release:?}: set it to {LAST_RELEASE} to keep the way back to \
             that release, or unset it to upgrade for good"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_release_keeps_its_level_and_others_are_refused() {
        for (release, level) in [("0.4.0", 13), ("0.5.0", 14), ("0.6.0", 15), ("0.7.0", 16)] {
            assert_eq!(level_of(release).unwrap(), Level(level));
        }
        assert_eq!(level_of(LAST_RELEASE).unwrap(), Level::OF_LAST_RELEASE);
        assert_eq!(level_of(THIS_RELEASE).unwrap(), Level::CURRENT);
        for wrong in ["", "0.3.0", "0.4", "v0.4.0", "0.4.0\n", "99.0.0", "true"] {
            let Failure { exit, message, .. } = level_of(wrong).unwrap_err();
            assert_eq!((exit, message.lines().count()), (2, 1), "{message}");
        }
    }

    #[test]
    fn the_help_names_the_last_release() {
        let setting = format!("{COMPATIBLE_WITH}={LAST_RELEASE}");
        assert!(crate::config::AFTER_HELP.contains(&setting));
    }
}
