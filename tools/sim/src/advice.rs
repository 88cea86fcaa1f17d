//! Reads the routers' logs as an operator does, for transactions that only an operator can decide.

use std::fmt::Debug;

use parking_lot::Mutex;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::Context;
use tracing_subscriber::registry::LookupSpan;

static LAST: Mutex<Option<Advice>> = Mutex::new(None);

/// The znode that decides a transaction, and its content.
#[derive(Debug, Default)]
pub struct Advice {
    pub znode: String,
    pub content: String,
}

/// The layer of the log that collects advice.
pub fn layer<S: Subscriber + for<'a> LookupSpan<'a>>() -> impl Layer<S> {
    Reader.with_filter(Targets::new().with_target("router::transaction::recover", Level::ERROR))
}

/// The last advice since the previous call. Routers repeat it until it is followed.
pub fn take() -> Option<Advice> {
    LAST.lock().take()
}

struct Reader;

impl<S: Subscriber> Layer<S> for Reader {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut advice = Advice::default();
        event.record(&mut advice);
        if !advice.znode.is_empty() {
            *LAST.lock() = Some(advice);
        }
    }
}

impl Visit for Advice {
    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == "znode" {
            value.clone_into(&mut self.znode);
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        if field.name() == "content" {
            self.content = format!("{value:?}");
        }
    }
}
