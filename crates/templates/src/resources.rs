//! Lists a template's resources, without resolving their properties.

use crate::node::{Kind, Members, Node};
use crate::stack::Stack;
use crate::{Result, quoted};

pub(crate) const TABLE: &str = "AWS::DynamoDB::Table";
pub(crate) const GLOBAL_TABLE: &str = "AWS::DynamoDB::GlobalTable";
pub(crate) const SIMPLE_TABLE: &str = "AWS::Serverless::SimpleTable";
pub(crate) const SAM_FUNCTION: &str = "AWS::Serverless::Function";
pub(crate) const MAPPING: &str = "AWS::Lambda::EventSourceMapping";
/// Our type for an entry of Serverless's `functions`.
pub(crate) const SERVERLESS_FUNCTION: &str = "function";

const LOOP: &str = "Fn::ForEach::";

pub(crate) struct Resource {
    /// Its logical id, or its key in Serverless's `functions`.
    pub(crate) key: String,
    pub(crate) kind: String,
    pub(crate) node: Node,
}

impl Resource {
    pub(crate) fn is_table(&self) -> bool {
        matches!(self.kind.as_str(), TABLE | GLOBAL_TABLE | SIMPLE_TABLE)
    }

    pub(crate) fn properties(&self) -> Node {
        self.node.get("Properties")
    }
}

impl Stack<'_> {
    pub(crate) fn list_resources(&mut self) -> Result<()> {
        let parts = if self.is_serverless {
            self.expand(&self.root.get("resources"))?
        } else {
            self.root.clone()
        };
        for part in parts.one_or_more() {
            let part = self.expand(part)?;
            for name in [
                "Parameters",
                "Mappings",
                "Conditions",
                "Resources",
                "Outputs",
            ] {
                self.sections
                    .entry(name)
                    .or_default()
                    .extend(part.get(name).present());
            }
        }
        for section in self.sections.remove("Resources").unwrap_or_default() {
            self.add_resources(&self.expand(&section)?, 0)?;
        }
        let functions = self.expand(&self.root.get("functions"));
        let functions = self.or_warn("`functions`", functions);
        for part in functions.iter().flat_map(Node::one_or_more) {
            let Some(part) = self.or_warn("a part of `functions`", self.expand(part)) else {
                continue;
            };
            for (key, node) in part.members()? {
                self.spend(node, key.len())?;
                if let Some(node) = self.or_warn(&quoted(key), self.expand(node)) {
                    let (key, kind) = (key.clone(), SERVERLESS_FUNCTION.to_owned());
                    self.resources
                        .insert(function_id(&key), Resource { key, kind, node });
                }
            }
        }
        Ok(())
    }

    fn add_resources(&mut self, section: &Node, loops: usize) -> Result<()> {
        for (id, node) in section.members()? {
            self.spend(node, id.len())?;
            if id.starts_with(LOOP) {
                if loops == 8 {
                    return Err(node.error("the loops are nested too deep"));
                }
                for copy in self.unroll(node)? {
                    self.add_resources(&copy, loops + 1)?;
                }
                continue;
            }
            let node = self.expand(node)?;
            let kind = self.expand(&node.get("Type"))?;
            let kind = kind.as_str().unwrap_or_default().to_owned();
            self.spend(&node, kind.len())?;
            let is_stack = ["AWS::CloudFormation::Stack", "AWS::Serverless::Application"]
                .contains(&kind.as_str());
            if is_stack || id == "Fn::Transform" {
                let id = quoted(id);
                self.warn(&node.error(format!(
                    "{id} is not followed: if its template has tables, import that too"
                )));
            }
            let key = id.clone();
            self.resources
                .insert(id.clone(), Resource { key, kind, node });
        }
        Ok(())
    }

    /// The copies that `Fn::ForEach` makes of its body, if that may have a table or a trigger.
    fn unroll(&self, arguments: &Node) -> Result<Vec<Node>> {
        if !self.is_needed(arguments)? {
            return Ok(Vec::new());
        }
        let [name, values, body] = self.arguments("Fn::ForEach", arguments)?;
        let (name, values) = (self.text(&name)?, self.list(&values)?);
        values
            .iter()
            .map(|it| self.bind(&body, &name, &self.text(it)?))
            .collect()
    }

    fn is_needed(&self, node: &Node) -> Result<bool> {
        self.spend(node, 0)?;
        let decide = |it: &Node| match self.is_needed(it) {
            Ok(false) => None,
            decided => Some(decided),
        };
        match &*node.kind {
            Kind::List(elements) => elements.iter().find_map(decide).unwrap_or(Ok(false)),
            Kind::Map(members) => members.values().find_map(decide).unwrap_or(Ok(false)),
            _ => Ok(matches!(
                node.as_str(),
                Some(TABLE | GLOBAL_TABLE | SIMPLE_TABLE | MAPPING | "DynamoDB")
            )),
        }
    }

    /// A copy with a value in place of a loop's variable.
    fn bind(&self, node: &Node, name: &str, value: &str) -> Result<Node> {
        let replace = |text: &str| -> Result<String> {
            let most = (text.matches('{').count() + 1).saturating_mul(name.len() + value.len());
            self.spend(node, most.saturating_add(text.len()))?;
            let letters = value.replace(|it: char| !it.is_ascii_alphanumeric(), "");
            Ok(text
                .replace(&format!("&{{{name}}}"), &letters)
                .replace(&format!("${{{name}}}"), value))
        };
        self.spend(node, value.len())?;
        if node.get("Ref").as_str() == Some(name) {
            return Ok(node.with_text(value));
        }
        Ok(node.with(match &*node.kind {
            Kind::Null => Kind::Null,
            Kind::Plain(text) => Kind::Plain(replace(text)?),
            Kind::Text(text) => Kind::Text(replace(text)?),
            Kind::Unexpanded(text) => Kind::Unexpanded(replace(text)?),
            Kind::List(elements) => {
                let elements = elements.iter().map(|it| self.bind(it, name, value));
                Kind::List(elements.collect::<Result<_>>()?)
            }
            Kind::Map(members) => {
                let mut copy = Members::new();
                for (key, member) in members {
                    copy.insert(replace(key)?, self.bind(member, name, value)?);
                }
                Kind::Map(copy)
            }
        }))
    }

    /// An entry of a section such as `Conditions`.
    pub(crate) fn declared(&self, section: &str, name: &str) -> Result<Option<Node>> {
        for part in self.sections.get(section).into_iter().flatten().rev() {
            if let Some(entry) = self.expand(part)?.get(name).present() {
                return self.expand(&entry).map(Some);
            }
        }
        Ok(None)
    }

    /// Whether the condition of a resource or an output holds.
    pub(crate) fn exists(&self, node: &Node) -> Result<bool> {
        let name = node
            .get("Condition")
            .present()
            .or_else(|| node.get("condition").present());
        name.map_or(Ok(true), |name| self.condition(&name))
    }
}

/// The logical id that Serverless gives a function.
fn function_id(key: &str) -> String {
    let mut id = key.replace('-', "Dash").replace('_', "Underscore");
    if let Some(first) = id.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    id + "LambdaFunction"
}
