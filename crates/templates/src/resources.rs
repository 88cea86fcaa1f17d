//! Lists a template's resources, without resolving their properties.

use std::collections::BTreeMap;

use crate::node::{Kind, Members, Node};
use crate::serverless::MERGE_PLUGIN;
use crate::stack::Stack;
use crate::{Result, quoted};

pub(crate) const TABLE: &str = "AWS::DynamoDB::Table";
pub(crate) const GLOBAL_TABLE: &str = "AWS::DynamoDB::GlobalTable";
pub(crate) const SIMPLE_TABLE: &str = "AWS::Serverless::SimpleTable";
pub(crate) const SAM_FUNCTION: &str = "AWS::Serverless::Function";
pub(crate) const MAPPING: &str = "AWS::Lambda::EventSourceMapping";
const STACK: &str = "AWS::CloudFormation::Stack";
const APPLICATION: &str = "AWS::Serverless::Application";
/// Our type for an entry of Serverless's `functions`.
pub(crate) const SERVERLESS_FUNCTION: &str = "function";

pub(crate) const SECTIONS: [&str; 7] = [
    "Parameters",
    "Mappings",
    "Conditions",
    "Resources",
    "Outputs",
    "Rules",
    "extensions",
];
/// The transforms that need no macro.
const TRANSFORMS: [&str; 2] = ["AWS::Serverless-2016-10-31", "AWS::LanguageExtensions"];
const TRANSFORM: &str = "Fn::Transform";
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

    pub(crate) fn is_lambda(&self) -> bool {
        matches!(self.kind.as_str(), "AWS::Lambda::Function" | SAM_FUNCTION)
    }

    pub(crate) fn is_stack(&self) -> bool {
        matches!(self.kind.as_str(), STACK | APPLICATION)
    }

    /// Where a nested stack's template is.
    pub(crate) fn location(&self) -> Node {
        let url = self.properties().get("TemplateURL").present();
        url.unwrap_or_else(|| self.properties().get("Location"))
    }

    pub(crate) fn properties(&self) -> Node {
        self.node.get("Properties")
    }
}

impl Stack<'_> {
    pub(crate) fn list_sections(&self) -> Result<BTreeMap<&'static str, Vec<Node>>> {
        let parts = if self.is_serverless {
            self.expand(&self.root.get("resources"))?
        } else {
            self.root.clone()
        };
        let mut sections: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for part in parts.one_or_more() {
            let part = self.expand(part)?;
            self.warn_of_merge_plugin(&part);
            for name in SECTIONS {
                sections
                    .entry(name)
                    .or_default()
                    .extend(part.get(name).present());
            }
        }
        Ok(sections)
    }

    pub(crate) fn list_resources(&self) -> Result<BTreeMap<String, Resource>> {
        let mut nodes = Members::new();
        for section in self.sections.get("Resources").into_iter().flatten() {
            self.add_resources(&self.expand(section)?, 0, &mut nodes)?;
        }
        let mut resources = BTreeMap::new();
        for (key, node) in nodes {
            let kind = self.expand(&node.get("Type"))?;
            let kind = kind.as_str().unwrap_or_default().to_owned();
            self.spend(&node, kind.len())?;
            let mut resource = Resource { key, kind, node };
            if resource.is_table() || resource.is_stack() || resource.kind == MAPPING {
                resource.node = self.extended(&resource.key, resource.node)?;
            }
            resources.insert(resource.key.clone(), resource);
        }
        if self.is_serverless {
            self.add_functions(&mut resources)?;
        }
        Ok(resources)
    }

    fn add_resources(&self, section: &Node, loops: usize, nodes: &mut Members) -> Result<()> {
        self.warn_of_merge_plugin(section);
        for (id, node) in section.members()?.filter(|it| it.0 != MERGE_PLUGIN) {
            self.spend(node, id.len())?;
            if id.starts_with(LOOP) {
                if loops == 8 {
                    return Err(node.error("the loops are nested too deep"));
                }
                for copy in self.unroll(node)? {
                    self.add_resources(&copy, loops + 1, nodes)?;
                }
            } else if id == TRANSFORM {
                if let Some(included) = self.included("a part of `Resources`", node)? {
                    self.nested(node, || self.add_resources(&included, loops, nodes))?;
                }
            } else {
                let node = self.with_included(id, &self.expand(node)?)?;
                self.merge_into(nodes, id, node)?;
            }
        }
        Ok(())
    }

    /// A resource with the members that its `Fn::Transform` gives.
    fn with_included(&self, id: &str, node: &Node) -> Result<Node> {
        let Some(transform) = node.get(TRANSFORM).present() else {
            return Ok(node.clone());
        };
        match self.included(&format!("the transform of {}", quoted(id)), &transform)? {
            Some(included) => {
                let included = self.nested(&transform, || self.with_included(id, &included))?;
                self.merged(node, &included)
            }
            None => Ok(node.clone()),
        }
    }

    /// An error in an included file stops all. A transform that needs AWS only warns.
    fn included(&self, part: &str, transform: &Node) -> Result<Option<Node>> {
        let path = match self.transform(transform) {
            Err(error) if self.project.has_cycle.get() => return Err(error),
            path => self.or_warn(part, path),
        };
        path.map(|it| self.file(transform, &it)).transpose()
    }

    /// Names what may have a table or a trigger, but is not understood.
    pub(crate) fn warn_of_omissions(&self) {
        for transform in self.root.get("Transform").one_or_more() {
            if !transform
                .as_str()
                .is_some_and(|it| TRANSFORMS.contains(&it))
            {
                self.warn(&transform.error("macros are not run, so tables may be left out"));
            }
        }
        for (id, resource) in &self.resources {
            let (kind, source) = (
                &resource.kind,
                resource.properties().get("SourceParameters"),
            );
            let is_table = kind.to_ascii_lowercase().contains("dynamo") && kind.ends_with("Table");
            let problem = if resource.is_stack() && !self.children.contains_key(id) {
                let name = resource.location();
                let name = name
                    .as_str()
                    .map_or_default(|it| format!(" {}", quoted(it)));
                format!("its template{name} is not found here. If that has tables, import it too")
            } else if is_table && !resource.is_table() {
                format!("the type {} is not supported", quoted(kind))
            } else if !source.get("DynamoDBStreamParameters").is_null() {
                "pipes are not supported".to_owned()
            } else {
                continue;
            };
            if self.exists(&resource.node) != Ok(false) {
                let id = quoted(id);
                self.warn(&resource.node.error(format!("{id} is left out: {problem}")));
            }
        }
        if self.is_given && self.is_deployed() == Ok(false) {
            let text = "the template is left out: its condition in the outer stack is false";
            self.warn(&self.root.error(text));
        }
        if self.is_serverless {
            self.warn_of_plugins();
            self.warn_of_own_roles();
        }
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
                Some(
                    TABLE
                        | GLOBAL_TABLE
                        | SIMPLE_TABLE
                        | MAPPING
                        | "DynamoDB"
                        | STACK
                        | APPLICATION
                )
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
        let mut found: Option<Node> = None;
        for part in self.sections.get(section).into_iter().flatten() {
            if let Some(entry) = self.expand(part)?.get(name).present() {
                found = Some(match found {
                    Some(earlier) => self.merged(&earlier, &entry)?,
                    None => entry,
                });
            }
        }
        found.map(|it| self.expand(&it)).transpose()
    }

    /// Whether the condition of a resource or an output holds, and those of the outer stacks.
    pub(crate) fn exists(&self, node: &Node) -> Result<bool> {
        let name = node
            .get("Condition")
            .present()
            .or_else(|| node.get("condition").present());
        Ok(self.is_deployed()? && name.map_or(Ok(true), |name| self.condition(&name))?)
    }

    fn is_deployed(&self) -> Result<bool> {
        let parent = self.parent();
        parent.map_or(Ok(true), |(parent, resource)| parent.exists(&resource.node))
    }
}
