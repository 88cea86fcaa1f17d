//! The period in the request for an incremental export.

use crate::backup::{meant_millis, millis};
use crate::json::Json;
use crate::time::utc;
use crate::{Error, Exception, member};

pub(super) const SPECIFICATION: &str = "IncrementalExportSpecification";
/// The shortest period is 15 minutes, and the longest a day.
const SHORTEST_IN_A_DAY: u64 = 96;

/// The times are in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WantedPeriod {
    /// `ExportFromTime`
    pub from: u64,
    /// `ExportToTime`. `None`: the latest time.
    pub to: Option<u64>,
    /// `ExportViewType`
    pub has_old_images: bool,
    /// The request is `BeginChanges`, whose period may have any length.
    pub is_leased: bool,
    /// `local` takes periods below 15 minutes.
    pub may_be_short: bool,
}

impl WantedPeriod {
    /// `kind` is the request's `ExportType`. `None` for a full export.
    pub(super) fn parse(
        request: &Json<'_>,
        kind: Option<&str>,
        is_local: bool,
    ) -> Result<Option<Self>, Error> {
        let invalid = |text| Error::validation(format!("Invalid Request: {text}"));
        let specification = match (kind, request.get(SPECIFICATION)) {
            (Some("INCREMENTAL_EXPORT"), Some(specification)) => specification,
            (Some("INCREMENTAL_EXPORT"), None) => {
                return Err(invalid(
                    "Incremental Export Specification expected when export type is set as Incremental Export",
                ));
            }
            (_, None) => return Ok(None),
            (Some(_), Some(_)) => {
                return Err(invalid(
                    "When Export Type is Full Export , Incremental Export Specification should not be provided",
                ));
            }
            (None, Some(_)) => {
                return Err(invalid(
                    "Export Type expected to be Incremental Export when incremental export specification is provided",
                ));
            }
        };
        specification.as_object()?;
        let view = member::choice(
            specification,
            "ExportViewType",
            &["NEW_IMAGE", "NEW_AND_OLD_IMAGES"],
        )?;
        let from = millis(specification, "ExportFromTime")?.ok_or_else(|| {
            invalid("ExportFromTime must be provided in IncrementalExportSpecification")
        })?;
        Ok(Some(Self {
            from,
            to: millis(specification, "ExportToTime")?,
            has_old_images: view != Some("NEW_IMAGE"),
            is_leased: false,
            may_be_short: is_local,
        }))
    }

    /// DynamoDB's checks, in its order. Tests shorten the day.
    pub fn check(
        &self,
        created_millis: u64,
        now_millis: u64,
        day_millis: u64,
    ) -> Result<(), Error> {
        let period = "Incremental export period";
        let difference = "Difference between export period from time and export period to time";
        let to = self.to.unwrap_or(now_millis);
        let message = match to.saturating_sub(self.from) {
            0 if self.is_leased => "the period must end after its start".to_owned(),
            // The history then says which times it has.
            _ if self.is_leased => return Ok(()),
            _ if meant_millis(self.from, created_millis) < created_millis => {
                format!(
                    "{period} from time cannot be less than the table creation time : {}",
                    utc(self.from)
                )
            }
            _ if to > now_millis => format!(
                "{period} to time cannot be greater than the current time : {}",
                utc(to)
            ),
            0 => format!(
                "{period} from time should not be greater or equal to incremental export period to time"
            ),
            length if length < day_millis / SHORTEST_IN_A_DAY && !self.may_be_short => {
                format!("{difference} is less than 15 minutes")
            }
            length if length > day_millis => format!("{difference} is more than 24 hours"),
            _ => return Ok(()),
        };
        Err(Error::new(Exception::InvalidExportTime, message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 86_400_000;

    /// The table was created at 10.5 s, and it is 100,000 s now.
    fn refusal(kind: Option<&str>, members: Option<&str>, is_local: bool) -> String {
        let members = members.map(|it| format!("'{SPECIFICATION}':{{{it}}}"));
        let body = format!("{{{}}}", members.unwrap_or_default()).replace('\'', "\"");
        let parsed = WantedPeriod::parse(&Json::parse(body.as_bytes()).unwrap(), kind, is_local);
        let checked = parsed.and_then(|it| it.unwrap().check(10_500, 100_000_000, DAY));
        checked.map_or_else(|it| it.message, |()| "accepted".to_owned())
    }

    #[test]
    fn the_type_and_the_specification_must_agree() {
        let incremental = Some("INCREMENTAL_EXPORT");
        for (kind, members, said) in [
            (incremental, None, "Specification expected"),
            (Some("FULL_EXPORT"), Some(""), "should not be provided"),
            (None, Some(""), "Export Type expected"),
            (incremental, Some(""), "ExportFromTime must be provided"),
            (
                incremental,
                Some("'ExportViewType':'OLD'"),
                "NEW_AND_OLD_IMAGES",
            ),
        ] {
            let found = refusal(kind, members, false);
            assert!(found.contains(said), "{found}");
        }
    }

    #[test]
    fn a_period_lasts_from_a_quarter_of_an_hour_to_a_day() {
        for (from, to, is_local, said) in [
            (9, "20", false, "table creation time"),
            (10, "910", false, "accepted"),
            (10, "909", false, "less than 15 minutes"),
            (10, "11", true, "accepted"),
            (11, "11", true, "greater or equal"),
            (10, "86410", false, "accepted"),
            (10, "86411", true, "more than 24 hours"),
            (10, "null", false, "more than 24 hours"),
            (99_000, "null", false, "accepted"),
            (99_000, "100001", false, "the current time"),
        ] {
            let members = format!("'ExportFromTime':{from},'ExportToTime':{to}");
            let found = refusal(Some("INCREMENTAL_EXPORT"), Some(&members), is_local);
            assert!(found.contains(said), "{members}: {found}");
        }
    }
}
