//! `POST /_minidynamo/NAME`: who may call a control, and what each one takes and answers.

use std::sync::Arc;
use std::time::Duration;

use ::dynamodb::access::Right;
use environment::Connection;
use http::header::ORIGIN;
use http::{Method, StatusCode};
use serde_json::json;
use tokio::time::Instant;

use super::members::{Members, quoted, required};
use super::state::Background;
use super::{Controls, Refusal, Service};
use crate::core::access::USE_TLS;
use crate::core::access::audit::Outcome;
use crate::core::access::sources::{self, Sources};
use crate::core::database::call::{Call, Caller};
use crate::core::options::DynamoDb;
use crate::core::responses::Protocol;
use crate::core::visit::{Operation, Visit};
use crate::front::dynamodb::head::Head;

const PREFIX: &str = "/_minidynamo/";
/// The longest request.
pub(crate) const MAX_BODY_BYTES: usize = 64 << 10;

const SETTLE_TIMEOUT: Duration = Duration::from_secs(4);
const MAX_SETTLE_SECONDS: f64 = 3600.0;
/// The end of the year 9999. So a time in milliseconds is a mistake.
const LATEST_SECONDS: f64 = 253_402_300_799.0;

const NO_CONTROLS: &str = "this server has no controls for tests: only `minidynamo local` and \
                           `minidynamo dev --controls` have them";
const FOREIGN_PAGE: &str =
    "web pages of other machines can't use the controls, whatever -cors says";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Control {
    Reset,
    Snapshot,
    Fault,
    Faults,
    Calls,
    Expire,
    Hold,
    Release,
    Settle,
    Environment,
    Begin,
    Pause,
    Resume,
    Report,
    Status,
}

const CONTROLS: [(&str, Control); 15] = [
    ("reset", Control::Reset),
    ("snapshot", Control::Snapshot),
    ("fault", Control::Fault),
    ("faults", Control::Faults),
    ("calls", Control::Calls),
    ("expire", Control::Expire),
    ("hold", Control::Hold),
    ("release", Control::Release),
    ("settle", Control::Settle),
    ("environment", Control::Environment),
    ("begin", Control::Begin),
    ("pause", Control::Pause),
    ("resume", Control::Resume),
    ("report", Control::Report),
    ("status", Control::Status),
];

/// Whether a request is for a control. DynamoDB's operations work under any path.
pub(crate) fn is_addressed(head: &Head<'_>) -> bool {
    !head.headers.target.is_present() && head.uri.path().starts_with(PREFIX)
}

/// Refuses foreign web pages and host names. Such a page must not be able to read the refusal.
pub(crate) fn check_source(
    options: &DynamoDb,
    has_keys: bool,
    head: &Head<'_>,
) -> Result<(), Refusal> {
    let strict = Sources {
        any_host: options.sources.any_host || has_keys,
        pages: if mutant!(ControlsFollowCors) {
            options.sources.pages.clone()
        } else {
            Vec::new()
        },
    };
    let message = match strict.check(head.source()) {
        Ok(()) if head.headers.all.get_all(ORIGIN).iter().count() <= 1 => return Ok(()),
        Ok(()) | Err(sources::Refusal::ForeignPage) => FOREIGN_PAGE,
        Err(refusal) => refusal.advice(options.is_local),
    };
    Err(Refusal::new(StatusCode::FORBIDDEN, message))
}

fn route(head: &Head<'_>) -> Result<(&'static str, Control), Refusal> {
    let name = head.uri.path().strip_prefix(PREFIX).unwrap_or_default();
    let Some(found) = CONTROLS.into_iter().find(|it| it.0 == name) else {
        let all = CONTROLS.map(|it| it.0).join(", ");
        let message = format!("there is no control `{}`: use one of {all}", quoted(name));
        return Err(Refusal::new(StatusCode::NOT_FOUND, message));
    };
    if head.method != Method::POST {
        let message = "send controls by POST";
        return Err(Refusal::new(StatusCode::METHOD_NOT_ALLOWED, message));
    }
    // A web page can't send this type without asking first.
    if !head.headers.has_type(&["application/json"]) {
        let message = "the header `Content-Type` must be application/json";
        return Err(Refusal::mistake(message));
    }
    Ok(found)
}

impl Service {
    /// Executes a control, and returns the body of the answer.
    pub(crate) async fn control(
        &self,
        peer: &Connection,
        head: &Head<'_>,
        body: impl Future<Output = Result<bytes::Bytes, Refusal>>,
    ) -> Result<Vec<u8>, Refusal> {
        let forbidden = |message: String| Refusal::new(StatusCode::FORBIDDEN, message);
        let Some(controls) = &self.controls else {
            return Err(Refusal::new(StatusCode::NOT_FOUND, NO_CONTROLS));
        };
        // The metrics leave out the other responses of controls.
        let unauthenticated = |message: String| {
            let failed = api::Reason::Unauthenticated.into();
            self.database
                .count_response(Protocol::Dynamodb, Some(&failed));
            forbidden(message)
        };
        if !self.database.admits(peer) {
            self.turn_away(peer, head);
            return Err(unauthenticated(USE_TLS.to_owned()));
        }
        let body = body.await?;
        let (name, control) = route(head)?;
        let grant = self.signer(peer, head, &body);
        let grant = grant.map_err(|error| unauthenticated(error.message))?;
        let options = &self.database.options;
        let visit = Visit::new(options, grant, peer.peer(), Operation::Control(name));
        let call = Call {
            caller: Caller::Client(&visit),
            ..Call::trusted(Instant::now())
        };
        let permitted = self.database.permit(call, None, Right::Operator);
        permitted.map_err(|error| forbidden(error.message))?;
        let result = controls.run(name, control, &body).await;
        visit.end(result.as_ref().map_or(Outcome::Failed, |_| Outcome::Ok));
        result
    }
}

impl Controls {
    async fn run(
        self: &Arc<Self>,
        name: &str,
        control: Control,
        body: &[u8],
    ) -> Result<Vec<u8>, Refusal> {
        let (mut members, name) = (Members::parse(body)?, &format!("`{name}`"));
        let (state, traffic) = (&self.state, &self.traffic);
        let mut answer = json!({});
        match control {
            Control::Reset => {
                let to = members.text("to")?;
                members.finish(name)?;
                self.check_may_reset("`reset`")?;
                self.reset(to).await?;
            }
            Control::Snapshot => {
                let given = members.text("name")?;
                members.finish(name)?;
                state.snapshot(&required("name", given)?, traffic).await?;
            }
            Control::Fault => answer = json!({"id": traffic.add_rule(members)?}),
            Control::Faults => {
                let clear = members.flag("clear")?;
                members.finish(name)?;
                answer = json!({"faults": traffic.rules(clear)});
            }
            Control::Calls => {
                let (clear, last) = (members.flag("clear")?, members.count("last", 0..=u32::MAX)?);
                members.finish(name)?;
                return Ok(traffic.calls(clear, last.unwrap_or(u32::MAX) as usize));
            }
            Control::Begin => {
                let test = members.any_text("test")?;
                members.finish(name)?;
                self.begin(required("test", test)?).await?;
            }
            Control::Pause | Control::Resume => {
                members.finish(name)?;
                self.set_paused(control == Control::Pause).await?;
            }
            Control::Report => {
                answer = members
                    .finish(name)
                    .map(|()| json!({"lines": self.report(), "errors": self.traffic.errors()}))?;
            }
            Control::Status => answer = members.finish(name).map(|()| self.status())?,
            Control::Expire => {
                let at = members.seconds("at", LATEST_SECONDS)?;
                members.finish(name)?;
                if at.is_some() {
                    self.check_may_reset("`expire` with `at`")?;
                }
                answer = json!({"expired": state.expire(at).await?});
            }
            Control::Hold | Control::Release => {
                let choices = [
                    ("indexes", Background::Indexes),
                    ("triggers", Background::Triggers),
                ];
                let what = members.choice("what", &choices)?;
                members.finish(name)?;
                match (control, required("what", what)?) {
                    (Control::Hold, what) => state.hold(what).await?,
                    (_, what) => state.release(what).await?,
                }
            }
            Control::Settle => {
                let timeout = members.seconds("timeout", MAX_SETTLE_SECONDS)?;
                members.finish(name)?;
                let timeout = timeout.map_or(SETTLE_TIMEOUT, Duration::from_secs_f64);
                state.settle(timeout).await?;
                traffic.note_indexed();
                if self.settings.rough_effects.is_some() {
                    traffic.end_staleness();
                }
            }
            Control::Environment => {
                let function = members.text("function")?;
                members.finish(name)?;
                let function = required("function", function)?;
                let unknown =
                    || Refusal::mistake(format!("`function`: {}", self.unknown(&function)));
                let found = self.settings.functions.get(&function).ok_or_else(unknown)?;
                answer = json!({"variables": found.variables});
            }
        }
        Ok(answer.to_string().into_bytes())
    }

    fn check_may_reset(&self, what: &str) -> Result<(), Refusal> {
        if self.settings.may_reset || mutant!(ResetWithoutConsent) {
            return Ok(());
        }
        let message = format!(
            "{what} would delete data on disk: start the server with -inMemory, or allow it with --controls"
        );
        Err(Refusal::new(StatusCode::FORBIDDEN, message))
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::super::ControlSettings;
    use super::*;
    use crate::core::access::sources::WebPage;

    #[test]
    fn only_pages_of_this_machine_are_let_in_whatever_cors_says() {
        let mut options = DynamoDb::new(([127, 0, 0, 1], 0).into());
        options.sources.pages = vec![WebPage::Any];
        for (origin, is_let_in) in [
            ("http://localhost:3000", true),
            ("http://[::1]", true),
            ("https://example.com", false),
            ("http://localhost.example.com", false),
            ("http://192.168.1.2", false),
            ("null", false),
        ] {
            let request = http::Request::builder().header(ORIGIN, origin).body(());
            let (head, ()) = request.unwrap().into_parts();
            for has_keys in [false, true] {
                let checked = check_source(&options, has_keys, &Head::read(&head));
                assert_eq!(checked.is_ok(), is_let_in, "{origin}");
            }
        }
    }

    #[test]
    fn data_on_disk_is_deleted_only_with_consent() {
        let controls = Controls::new(ControlSettings::default());
        for (control, body) in [(Control::Reset, "{}"), (Control::Expire, r#"{"at": 1}"#)] {
            let answer = controls.run("", control, body.as_bytes()).now_or_never();
            assert_eq!(answer.unwrap().unwrap_err().status, StatusCode::FORBIDDEN);
        }
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn open_doors_are_noticed() {
        use mutants::{Mutant, is_noticed};
        assert!(is_noticed(
            Mutant("ControlsFollowCors"),
            only_pages_of_this_machine_are_let_in_whatever_cors_says
        ));
        assert!(is_noticed(
            Mutant("ResetWithoutConsent"),
            data_on_disk_is_deleted_only_with_consent
        ));
    }
}
