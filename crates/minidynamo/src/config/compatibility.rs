//! The variable that keeps the way back to the last release open.
//!
//! It is no flag and no key of the file, because that release would refuse those.

use model::Level;
use model::level::{COMPATIBLE_WITH, LAST_RELEASE};

use super::findings::Findings;
use crate::failure::Failure;

const THIS_RELEASE: &str = env!("CARGO_PKG_VERSION");

/// The level that this process announces.
pub(crate) fn level() -> Result<Level, Failure> {
    let value = std::env::var_os(COMPATIBLE_WITH);
    value.map_or(Ok(Level::CURRENT), |it| level_of(&it.to_string_lossy()))
}

/// The same while the settings are read.
pub(crate) fn noted_level(findings: &mut Findings) -> Level {
    findings.note(level()).unwrap_or(Level::FLOOR)
}

/// Says whether the data stays readable for the last release, after a start with this level.
pub(crate) fn way_back(level: Level) -> String {
    if level == Level::FLOOR {
        format!("a start keeps the way back to {LAST_RELEASE}, or fails if that is closed already")
    } else {
        format!(
            "a start keeps no way back to {LAST_RELEASE}, as {COMPATIBLE_WITH} does not ask for it"
        )
    }
}

/// Unlike other variables, an empty one is refused: a gap in a template must not close the way
/// back for good.
fn level_of(release: &str) -> Result<Level, Failure> {
    match release {
        LAST_RELEASE => Ok(Level::FLOOR),
        // An operator sets it before the next upgrade, and keeps it on the way back from there.
        THIS_RELEASE => Ok(Level::CURRENT),
        _ => Err(Failure::usage(format!(
            "{COMPATIBLE_WITH} is {release:?}, but this version can go back only to {LAST_RELEASE}: \
             finish that upgrade with {LAST_RELEASE}, then set it to {LAST_RELEASE} or remove it"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_release_and_this_one_have_a_level() {
        assert_eq!(level_of("0.7.0").unwrap(), Level(16));
        assert_eq!(level_of("0.8.0").unwrap(), Level(17));
        for wrong in [
            "", "0.4.0", "0.6.0", "0.7", "v0.7.0", "0.7.0\n", "99.0.0", "true",
        ] {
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
