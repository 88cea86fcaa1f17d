//! The resources that Serverless generates for a service, and how it merges the service's parts.

use std::collections::BTreeMap;

use crate::node::{Kind, Members, Node};
use crate::resources::{Resource, SERVERLESS_FUNCTION};
use crate::stack::Stack;
use crate::triggers::{DESTINATION, SETTINGS};
use crate::{Result, quoted};

/// The key with which the plugin `serverless-merge-config` adds members to a map.
pub(crate) const MERGE_PLUGIN: &str = "$<<";

impl Stack<'_> {
    /// Merges maps by their names and lists by their positions. Any other later value wins.
    ///
    /// A variable without a value fails only where the result is needed.
    pub(crate) fn merged(&self, earlier: &Node, later: &Node) -> Result<Node> {
        self.nested(later, || {
            let Ok(new) = self.expand(later) else {
                return Ok(later.clone());
            };
            if !matches!(*new.kind, Kind::Map(_) | Kind::List(_)) {
                return Ok(later.clone());
            }
            let Ok(old) = self.expand(earlier) else {
                return Ok(earlier.clone());
            };
            Ok(match (&*old.kind, &*new.kind) {
                (Kind::Map(_), Kind::Map(new)) => {
                    let mut members = self.copy(&old)?;
                    for (name, member) in new {
                        self.merge_into(&mut members, name, member.clone())?;
                    }
                    old.with(Kind::Map(members))
                }
                (Kind::List(olds), Kind::List(news)) => {
                    let pairs = olds.iter().zip(news).map(|it| self.merged(it.0, it.1));
                    let rest = olds
                        .iter()
                        .skip(news.len())
                        .chain(news.iter().skip(olds.len()));
                    let rest = rest.map(|it| self.spend(it, 0).map(|()| it.clone()));
                    old.with(Kind::List(pairs.chain(rest).collect::<Result<_>>()?))
                }
                _ => new.clone(),
            })
        })
    }

    pub(crate) fn merge_into(&self, members: &mut Members, name: &str, later: Node) -> Result<()> {
        self.spend(&later, name.len())?;
        let merged = match members.get(name) {
            Some(earlier) => self.merged(earlier, &later)?,
            None => later,
        };
        members.insert(name.to_owned(), merged);
        Ok(())
    }

    /// A resource with its entry in `resources.extensions`, which replaces whole properties.
    pub(crate) fn extended(&self, id: &str, node: Node) -> Result<Node> {
        let extension = self.or_warn("`extensions`", self.declared("extensions", id));
        let Some(extension) = extension.flatten() else {
            return Ok(node);
        };
        let (mut members, mut properties) = (Members::new(), Members::new());
        for part in [&node, &extension] {
            members.extend(self.copy(part)?);
            properties.extend(self.copy(&self.expand(&part.get("Properties"))?)?);
        }
        members.insert("Properties".to_owned(), node.with(Kind::Map(properties)));
        Ok(node.with(Kind::Map(members)))
    }

    /// A generated resource with all that the service changes in it.
    fn overridden(&self, id: &str, node: &Node, written: Option<&Resource>) -> Result<Node> {
        let merged = written.map(|it| self.merged(node, &it.node)).transpose()?;
        self.extended(id, merged.unwrap_or_else(|| node.clone()))
    }

    pub(crate) fn add_functions(&self, resources: &mut BTreeMap<String, Resource>) -> Result<()> {
        let parts = self.or_warn("`functions`", self.expand(&self.root.get("functions")));
        let mut functions = Members::new();
        for part in parts.iter().flat_map(Node::one_or_more) {
            let Some(part) = self.or_warn("a part of `functions`", self.expand(part)) else {
                continue;
            };
            self.warn_of_merge_plugin(&part);
            for (key, node) in part.members()?.filter(|it| it.0 != MERGE_PLUGIN) {
                self.merge_into(&mut functions, key, node.clone())?;
            }
        }
        for (key, node) in functions {
            if let Some(node) = self.or_warn(&quoted(&key), self.expand(&node)) {
                self.warn_of_merge_plugin(&node);
                let id = function_id(&key);
                let node = self.overridden(&id, &node, resources.get(&id))?;
                let kind = SERVERLESS_FUNCTION.to_owned();
                resources.insert(id, Resource { key, kind, node });
            }
        }
        Ok(())
    }

    /// The `AWS::Lambda::EventSourceMapping` for each `stream` event, by logical id.
    pub(crate) fn generated_mappings(&self, function: &Resource) -> Result<Members> {
        let mut mappings = Members::new();
        let events = self.or_warn("`events`", self.expand(&function.node.get("events")));
        for event in events.iter().flat_map(Node::one_or_more) {
            let event = self.or_warn("an event", self.expand(event));
            let Some(stream) = event.and_then(|it| it.get("stream").present()) else {
                continue;
            };
            if !self.exists(&function.node)? {
                break;
            }
            let stream = self.expand(&stream)?;
            if self.expand(&stream.get("type"))?.as_str() == Some("kinesis") {
                continue;
            }
            let name = self.stream_name(&self.expand(&arn_in(&stream))?);
            let name = name.unwrap_or_else(|| mappings.len().to_string());
            let name = capitalised(name.replace(|it: char| !it.is_ascii_alphanumeric(), ""));
            let id = format!(
                "{}EventSourceMappingDynamodb{name}",
                normalised(&function.key)
            );
            let mapping = wrapped(&["Properties"], self.mapping_properties(function, &stream)?);
            let mapping = self.overridden(&id, &mapping, self.resources.get(&id))?;
            if let Some(earlier) = mappings.insert(id.clone(), mapping) {
                let id = quoted(&id);
                self.warn(&earlier.error(format!(
                    "the event is left out, as in Serverless: a later one has the same id {id}"
                )));
            }
        }
        Ok(mappings)
    }

    /// The part of a mapping's logical id that comes from the way in which its ARN is written.
    fn stream_name(&self, arn: &Node) -> Option<String> {
        let text = |node: &Node| self.text(node).ok();
        let name = match arn.as_call() {
            None => text(arn)?.split('/').nth(1)?.to_owned(),
            Some(("Fn::GetAtt", path)) => {
                let id = text(self.expand(path).ok()?.one_or_more().first()?)?;
                id.split('.').next()?.to_owned()
            }
            Some(("Fn::Join", arguments)) => {
                let last = text(arguments.get("1").one_or_more().last()?)?;
                last.rsplit('/').next()?.to_owned()
            }
            Some((_, name)) => text(name)?,
        };
        Some(name)
    }

    fn mapping_properties(&self, function: &Resource, stream: &Node) -> Result<Node> {
        let list = |elements| stream.with(Kind::List(elements));
        let mut properties = Members::new();
        let mut set = |name: &str, value: Node| {
            properties.extend(value.present().map(|it| (name.to_owned(), it)));
        };
        // These defaults of Serverless differ from Lambda's.
        set("BatchSize", stream.with_text("10"));
        set("StartingPosition", stream.with_text("TRIM_HORIZON"));
        set("EventSourceArn", arn_in(stream));
        set(
            "FunctionName",
            stream.with_text(self.function_arn(function)?),
        );
        for (name, key) in SETTINGS {
            set(name, self.expand(&stream.get(key))?);
        }
        if let Some(kind) = self.member(stream, "functionResponseType")?.present() {
            set("FunctionResponseTypes", list(vec![kind]));
        }
        let mut filters = Vec::new();
        for pattern in self.list(&stream.get("filterPatterns"))? {
            let text = pattern.with_text(self.json(&pattern)?.to_string());
            filters.push(wrapped(&["Pattern"], text));
        }
        if !filters.is_empty() {
            set("FilterCriteria", wrapped(&["Filters"], list(filters)));
        }
        let destinations = self.expand(&stream.get("destinations"));
        let on_failure = destinations.and_then(|it| self.expand(&it.get("onFailure")));
        if let Some(on_failure) = self
            .or_warn(DESTINATION, on_failure)
            .and_then(Node::present)
        {
            let path = ["OnFailure", "Destination"];
            set("DestinationConfig", wrapped(&path, arn_in(&on_failure)));
        }
        Ok(stream.with(Kind::Map(properties)))
    }

    pub(crate) fn warn_of_merge_plugin(&self, map: &Node) {
        if let Some(part) = map.get(MERGE_PLUGIN).present() {
            self.warn(&part.error(
                "`$<<` is left out, because plugins are not run: import the template that `serverless package` writes",
            ));
        }
    }

    /// Names the sections in which plugins define tables.
    pub(crate) fn warn_of_plugins(&self) {
        self.warn_of_merge_plugin(&self.root);
        for path in ["custom.additionalStacks", "constructs"] {
            let section = self.own(path);
            for (name, part) in section.iter().flat_map(Node::members).flatten() {
                let kind = part.get("type");
                if kind.as_str().is_none_or(|it| it.starts_with("database/")) {
                    let name = quoted(&format!("{path}.{name}"));
                    let text = format!("{name} is left out, because plugins are not run");
                    self.warn(&part.error(text));
                }
            }
        }
    }
}

/// A value inside maps with one member each.
fn wrapped(path: &[&str], value: Node) -> Node {
    path.iter().rev().fold(value, |inner, name| {
        Node::new(
            inner.at.clone(),
            Kind::Map([((*name).to_owned(), inner)].into()),
        )
    })
}

/// Serverless takes an ARN alone, or as a member beside settings.
pub(crate) fn arn_in(node: &Node) -> Node {
    node.get("arn").present().unwrap_or_else(|| node.clone())
}

fn capitalised(mut name: String) -> String {
    if let Some(first) = name.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    name
}

/// A function's key, as it begins logical ids.
pub(crate) fn normalised(key: &str) -> String {
    capitalised(key.replace('-', "Dash").replace('_', "Underscore"))
}

pub(crate) fn function_id(key: &str) -> String {
    normalised(key) + "LambdaFunction"
}
