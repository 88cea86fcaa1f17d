//! Keeps `--adopt` from feeding the triggers of a former primary.
//!
//! The source's triggers handle each change. The writes of `sync` appear in the target's stream, so
//! a trigger there would handle them a second time.

use serde::Deserialize;
use serde_json::json;

use crate::Error;
use crate::description::Description;
use crate::side::Side;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listed {
    event_source_mappings: Vec<Trigger>,
    next_marker: Option<String>,
}

#[derive(Deserialize)]
struct Trigger {
    #[serde(rename = "UUID")]
    uuid: String,
    #[serde(rename = "State")]
    state: String,
}

/// Refuses a table with an enabled trigger. Warns about a disabled one, or if it can't tell.
pub(crate) async fn check(target: &Side, table: &Description) -> Result<(), Error> {
    let (name, watcher) = (&table.name, &target.context().watcher);
    let Some((stream, _)) = table.stream() else {
        return Ok(());
    };
    let Some(triggers) = list(target, table, stream).await else {
        watcher.warn(&format!(
            "{name}: the target's stream is on: delete any trigger on it, or its function gets \
             each change a second time"
        ));
        return Ok(());
    };
    for Trigger { uuid, state } in triggers {
        if state != "Disabled" {
            return Err(Error::Unfit(format!(
                "table `{name}` in {target} has a trigger, whose function would get each change a \
                 second time: run `minidynamo trigger delete {uuid}` there first"
            )));
        }
        watcher.warn(&format!(
            "{name}: delete the target's disabled trigger {uuid}: if you enable it, its function \
             gets each change a second time"
        ));
    }
    Ok(())
}

/// Lambda's calls are no part of DynamoDB's protocol. Only our routers take this one alike.
async fn list(target: &Side, table: &Description, stream: &str) -> Option<Vec<Trigger>> {
    if !table.is_ours() {
        return None;
    }
    let (mut all, mut request) = (Vec::new(), json!({ "EventSourceArn": stream }));
    loop {
        let page: Listed = target.ask("ListEventSourceMappings", &request).await.ok()?;
        all.extend(page.event_source_mappings);
        match page.next_marker {
            Some(marker) => request["Marker"] = marker.into(),
            None => return Some(all),
        }
    }
}
