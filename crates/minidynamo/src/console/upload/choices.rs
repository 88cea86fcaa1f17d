//! The choices of the page's dialog, which stand for the flags of `import`.

use std::collections::BTreeMap;

use api::Reason;
use router::Channel;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use transfer::{Csv, Format, Kind, Proposal, Topic};

use super::{Verdict, in_turn};
use crate::commands::import::csv::{self, add_sample};
use crate::commands::import::upload::Plan;
use crate::console::calls::{operate, parse};
use crate::failure::Failure;

/// What the user has chosen.
#[derive(Deserialize)]
pub(super) struct Choices {
    /// The file's name, for messages.
    pub(super) name: String,
    /// By the names of the columns.
    #[serde(default)]
    types: BTreeMap<String, String>,
    decimal: Option<String>,
    encoding: Option<String>,
}

/// What the server has made of a CSV.
#[derive(Default, Serialize)]
pub(super) struct Columns {
    columns: Vec<Column>,
    /// The choice that would solve the verdict's problem.
    question: Option<Question>,
}

#[derive(Serialize)]
struct Column {
    name: String,
    /// `None` until the user has chosen it.
    #[serde(rename = "type")]
    kind: Option<&'static str>,
}

#[derive(Serialize)]
#[serde(tag = "topic", content = "column", rename_all = "lowercase")]
enum Question {
    Type(String),
    Decimal,
    Encoding,
}

impl Choices {
    /// Gives the plan its format, or the verdict a problem.
    pub(super) async fn decide(
        &self,
        plan: Plan,
        channel: Channel,
        verdict: &mut Verdict,
    ) -> Result<Plan, Failure> {
        let mut csv = self.as_csv().map_err(Failure::usage)?;
        let given = csv.clone();
        let (survey, mut plan) =
            in_turn(move || (plan.upload.survey(&given, &plan.schema), plan)).await?;
        let mut survey = match survey {
            Ok(survey) => survey,
            Err(error) => {
                verdict.refuse(error);
                return Ok(plan);
            }
        };
        let scan = async move |request: Value| {
            let page = operate(channel, "Scan", request.to_string().into()).await?;
            Ok(parse(&page)?)
        };
        let sampled = add_sample(&mut survey, &plan.table, |it| scan.clone()(it)).await;
        let mut proposals = survey.proposals();
        match sampled {
            Ok(()) => match survey.choose(&csv) {
                Ok(choices) => {
                    verdict.warnings.clone_from(&choices.remarks);
                    csv.choices = choices;
                    plan.format = Format::Csv(csv);
                }
                Err(error) => verdict.refuse(error),
            },
            Err(failure) if failure.is(Reason::PermissionDenied) => {
                verdict.ask_without_sample(&mut proposals);
            }
            Err(failure) => return Err(failure),
        }
        let column = |proposal: Proposal| Column {
            name: proposal.name,
            kind: proposal.kind.map(Kind::name),
        };
        verdict.csv.get_or_insert_default().columns = proposals.into_iter().map(column).collect();
        Ok(plan)
    }

    fn as_csv(&self) -> Result<Csv, &'static str> {
        let typed = |(name, kind): (&String, &String)| Ok((name.clone(), csv::kind(kind)?));
        Ok(Csv {
            types: self.types.iter().map(typed).collect::<Result<_, &str>>()?,
            decimal: self.decimal.as_deref().map(csv::decimal).transpose()?,
            encoding: self.encoding.as_deref().map(csv::encoding).transpose()?,
            ..Csv::default()
        })
    }
}

impl Verdict {
    /// The dialog has fields in place of flags, so a question loses the flags' names.
    fn refuse(&mut self, error: transfer::Error) {
        let csv = self.csv.get_or_insert_default();
        let Some(question) = error.question else {
            self.problem = Some(error.message);
            return;
        };
        self.problem = Some(question.problem);
        csv.question = Some(match question.topic {
            Topic::Type(column) => Question::Type(column),
            Topic::Decimal => Question::Decimal,
            Topic::Encoding => Question::Encoding,
        });
    }

    /// Takes back each proposal that the table's items could contradict.
    fn ask_without_sample(&mut self, proposals: &mut [Proposal]) {
        let problem = "your key may not read the table's items, which could tell the types";
        self.problem = Some(problem.to_owned());
        let question = &mut self.csv.get_or_insert_default().question;
        for proposal in proposals.iter_mut().filter(|it| it.needs_sample) {
            proposal.kind = None;
            question.get_or_insert_with(|| Question::Type(proposal.name.clone()));
        }
    }
}
