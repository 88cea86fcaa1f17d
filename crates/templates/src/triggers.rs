//! Translates the three ways to write a trigger to the members of `CreateEventSourceMapping`.

use std::time::Duration;

use serde_json::{Map, Value, json};

use crate::node::Node;
use crate::resources::{MAPPING, Resource, SAM_FUNCTION, SERVERLESS_FUNCTION};
use crate::stack::{Stack, put};
use crate::{Result, Trigger, quoted};

const DESTINATION: &str = "the destination for dropped batches";

/// Lambda's names of the simple settings, and Serverless's.
const SETTINGS: [(&str, &str); 9] = [
    ("BatchSize", "batchSize"),
    ("BisectBatchOnFunctionError", "bisectBatchOnFunctionError"),
    ("Enabled", "enabled"),
    ("MaximumBatchingWindowInSeconds", "batchWindow"),
    ("MaximumRecordAgeInSeconds", "maximumRecordAgeInSeconds"),
    ("MaximumRetryAttempts", "maximumRetryAttempts"),
    ("ParallelizationFactor", "parallelizationFactor"),
    ("StartingPosition", "startingPosition"),
    ("TumblingWindowInSeconds", "tumblingWindowInSeconds"),
];

impl Stack<'_> {
    pub(crate) fn triggers(&self) -> Result<Vec<Trigger>> {
        let mut triggers = Vec::new();
        for resource in self.resources.values() {
            let found = match resource.kind.as_str() {
                MAPPING => self.of_mapping(resource).map(Vec::from_iter),
                SAM_FUNCTION => self.of_sam(resource),
                SERVERLESS_FUNCTION => self.of_serverless(resource),
                _ => continue,
            };
            let key = quoted(&resource.key);
            for trigger in
                found.map_err(|it| it.at.error(format!("trigger of {key}: {}", it.text)))?
            {
                if trigger.settings["TumblingWindowInSeconds"].as_i64() > Some(0) {
                    let text = format!(
                        "the trigger of {key} is left out: tumbling windows are not supported"
                    );
                    self.warn(&trigger.at.error(text));
                } else {
                    triggers.push(trigger);
                }
            }
        }
        Ok(triggers)
    }

    fn of_mapping(&self, mapping: &Resource) -> Result<Option<Trigger>> {
        let properties = self.resolve(&mapping.properties())?;
        let has = |name| !properties.get(name).is_null();
        // Queues have no starting position. Kafka and DocumentDB have members of their own.
        let may_be_ours =
            has("StartingPosition") && !has("Topics") && !has("DocumentDBEventSourceConfig");
        let table = self.table_of(&properties.get("EventSourceArn"));
        let is_ours = table.as_ref().map_or(may_be_ours, Option::is_some);
        if !is_ours || !self.exists(&mapping.node)? {
            return Ok(None);
        }
        let Some(table) = table? else { return Ok(None) };
        let function = self.final_text(&properties.get("FunctionName"))?;
        Ok(Some(self.trigger(
            &mapping.node,
            table,
            &function,
            self.lambda_settings(&properties)?,
        )?))
    }

    fn of_sam(&self, function: &Resource) -> Result<Vec<Trigger>> {
        let mut triggers = Vec::new();
        let events = self.member(&function.properties(), "Events");
        let Some(events) = self.or_warn("`Events`", events) else {
            return Ok(triggers);
        };
        for (name, event) in events.members()? {
            if let Some(event) = self.or_warn(&quoted(name), self.resolve(event))
                && event.get("Type").as_str() == Some("DynamoDB")
                && self.exists(&function.node)?
            {
                let properties = self.member(&event, "Properties")?;
                let stream = properties.get("Stream");
                let table = self.table_of(&stream)?;
                let table =
                    table.ok_or_else(|| stream.error("`Stream` is no stream of DynamoDB"))?;
                let settings = self.lambda_settings(&properties)?;
                let function = self.function_name(function)?;
                triggers.push(self.trigger(&event, table, &function, settings)?);
            }
        }
        Ok(triggers)
    }

    fn of_serverless(&self, function: &Resource) -> Result<Vec<Trigger>> {
        let mut triggers = Vec::new();
        let events = self.or_warn("`events`", self.expand(&function.node.get("events")));
        for event in events.iter().flat_map(Node::one_or_more) {
            let event = self.or_warn("an event", self.expand(event));
            let Some(stream) = event.and_then(|it| it.get("stream").present()) else {
                continue;
            };
            let stream = self.expand(&stream)?;
            if self.expand(&stream.get("type"))?.as_str() != Some("kinesis")
                && self.exists(&function.node)?
                && let Some(table) = self.table_of(&arn_in(&stream))?
            {
                let settings = self.serverless_settings(&stream)?;
                let function = self.function_name(function)?;
                triggers.push(self.trigger(&stream, table, &function, settings)?);
            }
        }
        Ok(triggers)
    }

    /// The table in a stream's ARN. `None` for an ARN of another service.
    fn table_of(&self, source: &Node) -> Result<Option<String>> {
        if source.is_null() {
            return Err(source.error("the ARN of the stream is missing"));
        }
        let arn = self.final_text(source)?;
        let table = match arn.splitn(6, ':').collect::<Vec<_>>()[..] {
            ["arn", _, "dynamodb", _, _, resource] => resource.split('/').nth(1),
            ["arn", _, service, ..] if service != "dynamodb" => return Ok(None),
            _ => None,
        };
        let table =
            table.ok_or_else(|| source.error(format!("{} is no ARN of a stream", quoted(&arn))))?;
        Ok(Some(table.to_owned()))
    }

    /// Takes a function's name or ARN, also with a version or an alias.
    fn trigger(
        &self,
        at: &Node,
        table: String,
        function: &str,
        settings: Value,
    ) -> Result<Trigger> {
        let name = function
            .split_once(":function:")
            .map_or(function, |it| it.1);
        let name = name.split_once(':').map_or(name, |it| it.0);
        let mut function_names = vec![name.to_owned()];
        let key = self.function_keys.borrow().get(name).cloned();
        let defined = self
            .resources
            .values()
            .find(|it| Some(&it.key) == key.as_ref());
        function_names.extend(key);
        function_names.dedup();
        self.spend(at, function_names.iter().map(String::len).sum())?;
        Ok(Trigger {
            at: at.at.clone(),
            table,
            function_names,
            logical_id: defined
                .filter(|it| it.kind != SERVERLESS_FUNCTION)
                .map(|it| it.key.clone()),
            timeout: defined.and_then(|it| self.timeout(it)),
            settings,
        })
    }

    /// A time-out that can't be resolved counts as none.
    fn timeout(&self, function: &Resource) -> Option<Duration> {
        let (own, common) = if function.kind == SERVERLESS_FUNCTION {
            (
                function.node.get("timeout"),
                self.own("provider.timeout").ok()?,
            )
        } else {
            let globals = self.root.get("Globals").get("Function");
            (function.properties().get("Timeout"), globals.get("Timeout"))
        };
        let seconds = self.text(&own.present().unwrap_or(common)).ok()?;
        seconds.parse().ok().map(Duration::from_secs)
    }

    fn lambda_settings(&self, properties: &Node) -> Result<Value> {
        let mut settings = Map::new();
        let simple = SETTINGS.into_iter().map(|(name, _)| name);
        for name in simple.chain(["FilterCriteria", "FunctionResponseTypes"]) {
            put(
                &mut settings,
                name,
                self.setting(name, &properties.get(name))?,
            );
        }
        let on_failure = self.member(&properties.get("DestinationConfig"), "OnFailure");
        if let Some(on_failure) = self
            .or_warn(DESTINATION, on_failure)
            .and_then(Node::present)
        {
            self.add_destination(&on_failure.get("Destination"), &mut settings);
        }
        Ok(settings.into())
    }

    fn serverless_settings(&self, stream: &Node) -> Result<Value> {
        // These defaults of Serverless differ from Lambda's.
        let mut settings = Map::new();
        put(&mut settings, "BatchSize", 10.into());
        put(&mut settings, "StartingPosition", "TRIM_HORIZON".into());
        for (name, key) in SETTINGS {
            put(&mut settings, name, self.setting(name, &stream.get(key))?);
        }
        if let Some(kind) = self.member(stream, "functionResponseType")?.present() {
            put(
                &mut settings,
                "FunctionResponseTypes",
                json!([self.text(&kind)?]),
            );
        }
        let mut filters = Vec::new();
        for pattern in self.list(&stream.get("filterPatterns"))? {
            filters.push(json!({ "Pattern": self.json(&pattern)?.to_string() }));
        }
        if !filters.is_empty() {
            put(
                &mut settings,
                "FilterCriteria",
                json!({ "Filters": filters }),
            );
        }
        let on_failure = self.member(&stream.get("destinations"), "onFailure");
        if let Some(on_failure) = self
            .or_warn(DESTINATION, on_failure)
            .and_then(Node::present)
        {
            self.add_destination(&arn_in(&on_failure), &mut settings);
        }
        Ok(settings.into())
    }

    /// Most destinations exist only at AWS, and a trigger works without one.
    fn add_destination(&self, arn: &Node, settings: &mut Map<String, Value>) {
        let arn = if arn.is_null() {
            Err(arn.error("it has no ARN"))
        } else {
            self.final_text(arn)
        };
        if let Some(arn) = self.or_warn(DESTINATION, arn) {
            put(
                settings,
                "DestinationConfig",
                json!({ "OnFailure": { "Destination": arn } }),
            );
        }
    }
}

/// Serverless takes an ARN alone, or as a member beside settings.
fn arn_in(node: &Node) -> Node {
    node.get("arn").present().unwrap_or_else(|| node.clone())
}
