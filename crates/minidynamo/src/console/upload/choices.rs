//! The choices of the page's dialog, which stand for the flags of `import`.

use std::collections::BTreeMap;

use api::Reason;
use router::Channel;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use transfer::{Csv, Kind, Proposal, Survey, Topic, Upload};

use crate::commands::import::csv::{self, add_sample};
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
#[derive(Serialize)]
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

/// What a survey and the table's items say about a CSV.
pub(super) struct Decision {
    pub(super) columns: Columns,
    /// How to read the file, or its problem.
    pub(super) result: Result<Csv, String>,
}

impl Choices {
    pub(super) fn as_csv(&self) -> Result<Csv, &'static str> {
        if self.types.len() > Upload::MAX_COLUMNS {
            return Err("there are more types than a file may have columns");
        }
        let typed = |(name, kind): (&String, &String)| Ok((name.clone(), csv::kind(kind)?));
        Ok(Csv {
            types: self.types.iter().map(typed).collect::<Result<_, &str>>()?,
            decimal: self.decimal.as_deref().map(csv::decimal).transpose()?,
            encoding: self.encoding.as_deref().map(csv::encoding).transpose()?,
            ..Csv::default()
        })
    }
}

/// `csv` has the choices with which the survey was made.
pub(super) async fn decide(
    survey: Result<Survey, transfer::Error>,
    csv: Csv,
    channel: Channel,
    table: &str,
) -> Result<Decision, Failure> {
    let mut survey = match survey {
        Ok(survey) => survey,
        Err(error) => return Ok(Decision::refusing(Vec::new(), error)),
    };
    let scan = async move |request: Value| {
        let page = operate(channel, "Scan", request.to_string().into()).await?;
        Ok(parse(&page)?)
    };
    match add_sample(&mut survey, table, |it| scan.clone()(it)).await {
        Err(failure) if failure.is(Reason::PermissionDenied) => {
            return Ok(Decision::without_sample(survey.proposals()));
        }
        sampled => sampled?,
    }
    let proposals = survey.proposals();
    Ok(match survey.choose(&csv) {
        Ok(choices) => Decision::new(proposals, None, Ok(Csv { choices, ..csv })),
        Err(error) => Decision::refusing(proposals, error),
    })
}

impl Decision {
    fn new(proposals: Vec<Proposal>, topic: Option<Topic>, result: Result<Csv, String>) -> Self {
        let column = |proposal: Proposal| Column {
            name: proposal.name,
            kind: proposal.kind.map(Kind::name),
        };
        let question = topic.map(|topic| match topic {
            Topic::Type(column) => Question::Type(column),
            Topic::Decimal => Question::Decimal,
            Topic::Encoding => Question::Encoding,
        });
        let columns = Columns {
            columns: proposals.into_iter().map(column).collect(),
            question,
        };
        Self { columns, result }
    }

    /// The dialog has fields in place of flags, so a question loses the flags' names.
    fn refusing(proposals: Vec<Proposal>, error: transfer::Error) -> Self {
        match error.question {
            Some(it) => Self::new(proposals, Some(it.topic), Err(it.problem)),
            None => Self::new(proposals, None, Err(error.message)),
        }
    }

    /// Takes back each proposal that the table's items could contradict.
    fn without_sample(mut proposals: Vec<Proposal>) -> Self {
        let mut topic = None;
        for proposal in proposals.iter_mut().filter(|it| it.needs_sample) {
            proposal.kind = None;
            topic.get_or_insert_with(|| Topic::Type(proposal.name.clone()));
        }
        let problem = "Your key may not read the table's items, which could tell the types";
        Self::new(proposals, topic, Err(problem.to_owned()))
    }
}
