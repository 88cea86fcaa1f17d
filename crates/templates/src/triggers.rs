//! Translates the three ways to write a trigger to the members of `CreateEventSourceMapping`.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use crate::names::bare_function;
use crate::node::Node;
use crate::resources::{MAPPING, Resource, SAM_FUNCTION, SERVERLESS_FUNCTION};
use crate::stack::{Stack, put};
use crate::{Result, Trigger, quoted};

pub(crate) const DESTINATION: &str = "the destination for dropped batches";

/// Lambda's names of the simple settings, and Serverless's.
pub(crate) const SETTINGS: [(&str, &str); 9] = [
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
        let (mut triggers, mut generated) = (Vec::new(), BTreeSet::new());
        let (functions, others): (Vec<_>, Vec<_>) = self
            .resources
            .values()
            .partition(|it| it.kind == SERVERLESS_FUNCTION);
        for resource in functions.into_iter().chain(others) {
            let found = match resource.kind.as_str() {
                MAPPING if generated.contains(&resource.key) => continue,
                MAPPING => self.of_mapping(&resource.node).map(Vec::from_iter),
                SAM_FUNCTION => self.of_sam(resource),
                SERVERLESS_FUNCTION => self.of_serverless(resource, &mut generated),
                _ => continue,
            };
            let key = quoted(&resource.key);
            for trigger in self.or_fail(&format!("trigger of {key}"), found)? {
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

    fn of_mapping(&self, mapping: &Node) -> Result<Option<Trigger>> {
        let properties = self.member(mapping, "Properties")?;
        let has = |name| !properties.get(name).is_null();
        // Queues have no starting position. Kafka and DocumentDB have members of their own.
        let may_be_ours =
            has("StartingPosition") && !has("Topics") && !has("DocumentDBEventSourceConfig");
        let table = self.table_of(&properties.get("EventSourceArn"));
        let is_ours = table.as_ref().map_or(may_be_ours, Option::is_some);
        if !is_ours || !self.exists(mapping)? {
            return Ok(None);
        }
        let Some(table) = table? else { return Ok(None) };
        let function = self.final_text(&properties.get("FunctionName"))?;
        Ok(Some(self.trigger(
            mapping,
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

    /// Adds the logical ids of the function's mappings to `generated`.
    fn of_serverless(
        &self,
        function: &Resource,
        generated: &mut BTreeSet<String>,
    ) -> Result<Vec<Trigger>> {
        let mut triggers = Vec::new();
        for (id, mapping) in self.generated_mappings(function)? {
            self.warn_if_renamed(function);
            triggers.extend(self.of_mapping(&mapping)?);
            generated.insert(id);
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

    fn trigger(
        &self,
        at: &Node,
        table: String,
        function: &str,
        settings: Value,
    ) -> Result<Trigger> {
        let name = bare_function(function);
        let known = self.project.functions.borrow().get(name).cloned();
        let mut function_names = vec![name.to_owned()];
        function_names.extend(known.as_ref().and_then(|it| it.overridden.clone()));
        function_names.extend(known.as_ref().map(|it| it.key.clone()));
        function_names.dedup();
        self.spend(at, function_names.iter().map(String::len).sum())?;
        Ok(Trigger {
            at: at.at.clone(),
            table,
            function_names,
            construct_names: self.project.construct_names(name),
            timeout: known.as_ref().and_then(|it| it.timeout),
            logical_id: known.filter(|it| it.has_logical_id).map(|it| it.key),
            settings,
        })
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
