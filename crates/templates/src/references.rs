//! What the names in `Ref`, `Fn::GetAtt`, `Fn::Sub` and `Fn::ImportValue` stand for.

use crate::node::{Kind, Node};
use crate::resources::{Resource, SAM_FUNCTION, SERVERLESS_FUNCTION};
use crate::stack::{Stack, boolean};
use crate::{Parameters, Result, quoted};

pub(crate) const ACCOUNT: &str = "000000000000";
pub(crate) const REGION: &str = "us-east-1";

impl Stack<'_> {
    /// Takes a parameter, a logical id, or `ID.ATTRIBUTE`.
    pub(crate) fn reference(&self, at: &Node, name: &str) -> Result<Node> {
        if let Some(declaration) = self.declared("Parameters", name)? {
            return self.parameter(at, name, &declaration);
        }
        let (id, attribute) = name.split_once('.').unwrap_or((name, ""));
        if let Some(resource) = self.resources.get(id) {
            if !self.exists(&resource.node)? {
                return Err(at.error(format!(
                    "{} is needed, but its condition is false",
                    quoted(id)
                )));
            }
            return match self.attribute(at, resource, attribute)? {
                Some(text) => Ok(at.with_text(text)),
                None => self.required(at, name, "is only known at AWS"),
            };
        }
        if let Some(value) = self.given(name) {
            return Ok(at.with_text(value));
        }
        Ok(match name {
            "AWS::NoValue" => at.with(Kind::Null),
            "AWS::AccountId" => at.with_text(ACCOUNT),
            "AWS::Partition" => at.with_text("aws"),
            "AWS::URLSuffix" => at.with_text("amazonaws.com"),
            "AWS::Region" => at.with_text(self.region()?),
            "AWS::StackName" if self.is_serverless => {
                match self.own("provider.stackName")?.present() {
                    Some(name) => name,
                    None => at.with_text(self.service_and_stage()?),
                }
            }
            "AWS::StackName" => at.with_text("local"),
            "AWS::StackId" => {
                let stack = self.text(&self.reference(at, "AWS::StackName")?)?;
                let id = format!("stack/{stack}/00000000-0000-0000-0000-000000000000");
                at.with_text(arn("cloudformation", &id))
            }
            _ => self.required(at, name, "is not defined")?,
        })
    }

    fn parameter(&self, at: &Node, name: &str, declaration: &Node) -> Result<Node> {
        let kind = declaration.get("Type");
        let kind = kind.as_str().unwrap_or_default();
        let default = declaration.get("Default").present();
        let mut value = match default.filter(|_| self.given(name).is_none()) {
            // Its default is not the value, but says where that is stored.
            _ if kind.starts_with("AWS::SSM::Parameter::Value") => {
                self.required(at, name, "is stored at AWS")?
            }
            Some(default) => default,
            None => self.required(at, name, "has no default")?,
        };
        if kind.contains("List") {
            return self.list_of(at, self.text(&value)?.split(',').map(str::trim));
        }
        let allowed = self.list(&declaration.get("AllowedValues"))?;
        if let Some(given) = self.given(name).filter(|_| !allowed.is_empty()) {
            let is_given = |it: &Node| {
                it.as_str() == Some(given)
                    || matches!(&*it.kind, Kind::Plain(text) if boolean(text).is_some_and(|it| it.to_string() == given))
            };
            value = allowed.into_iter().find(is_given).ok_or_else(|| {
                let (given, name) = (quoted(given), quoted(name));
                declaration.error(format!("{given} is not among the AllowedValues of {name}"))
            })?;
        }
        Ok(value)
    }

    /// The attribute is empty for `Ref`.
    fn attribute(&self, at: &Node, resource: &Resource, attribute: &str) -> Result<Option<String>> {
        let (kind, properties) = (resource.kind.as_str(), resource.properties());
        if resource.is_table() {
            let name = self.name(resource, "TableName")?;
            return Ok(match attribute {
                "" => Some(name),
                "Arn" => Some(arn("dynamodb", &format!("table/{name}"))),
                "StreamArn" if self.member(&properties, "StreamSpecification")?.is_null() => {
                    let id = quoted(&resource.key);
                    return Err(
                        at.error(format!("{id} has no stream: give it a StreamSpecification"))
                    );
                }
                "StreamArn" => Some(arn("dynamodb", &format!("table/{name}/stream/latest"))),
                _ => None,
            });
        }
        let service = kind
            .strip_prefix("AWS::")
            .and_then(|it| it.split("::").next());
        Ok(match (kind, service, attribute) {
            ("AWS::Lambda::Function" | SAM_FUNCTION | SERVERLESS_FUNCTION, ..) => {
                let name = self.function_name(resource)?;
                Some(if attribute.is_empty() {
                    name
                } else {
                    arn("lambda", &format!("function:{name}"))
                })
            }
            ("AWS::Lambda::Alias" | "AWS::Lambda::Version", ..) => {
                Some(self.text(&self.member(&properties, "FunctionName")?)?)
            }
            ("AWS::S3::Bucket", _, "Arn") => Some(format!(
                "arn:aws:s3:::{}",
                self.name(resource, "BucketName")?
            )),
            // A trigger only needs to know which service its source or destination belongs to.
            (
                _,
                Some(service @ ("SQS" | "SNS" | "Kinesis")),
                "Arn" | "TopicArn" | "ConsumerARN",
            )
            | ("AWS::SNS::Topic" | "AWS::Kinesis::StreamConsumer", Some(service), "") => {
                Some(arn(&service.to_ascii_lowercase(), &resource.key))
            }
            _ => None,
        })
    }

    /// The name in a property, or else the logical id.
    pub(crate) fn name(&self, resource: &Resource, property: &str) -> Result<String> {
        self.spend(&resource.node, resource.key.len())?;
        let name = self.member(&resource.properties(), property)?.present();
        name.map_or_else(|| Ok(resource.key.clone()), |it| self.final_text(&it))
    }

    /// A function's name at AWS. If that can't be resolved, its name in the template is enough.
    pub(crate) fn function_name(&self, function: &Resource) -> Result<String> {
        let key = &function.key;
        self.spend(&function.node, key.len())?;
        let name = if function.kind != SERVERLESS_FUNCTION {
            self.name(function, "FunctionName")
        } else if let Some(name) = function.node.get("name").present() {
            self.text(&name)
        } else {
            self.service_and_stage().map(|it| format!("{it}-{key}"))
        };
        let name = name.unwrap_or_else(|_| key.clone());
        self.function_keys
            .borrow_mut()
            .insert(name.clone(), key.clone());
        Ok(name)
    }

    pub(crate) fn import(&self, at: &Node, name: &str) -> Result<Node> {
        match self.imports.and_then(|it| it.get(name)) {
            Some(value) => Ok(at.with_text(self.given(name).unwrap_or(value))),
            None => self.required(at, name, "is exported by none of these templates"),
        }
    }

    /// The exports that can be resolved. Any other one fails where it is imported.
    pub(crate) fn exports(&self) -> Parameters {
        let export = |output: &Node| {
            self.exists(output).ok().filter(|exists| *exists)?;
            let name = self.text(&output.get("Export").get("Name")).ok()?;
            Some((name, self.text(&output.get("Value")).ok()?))
        };
        let mut exports = Parameters::new();
        let sections = self.sections.get("Outputs").into_iter().flatten();
        for section in sections.filter_map(|it| self.expand(it).ok()) {
            exports.extend(
                section
                    .members()
                    .into_iter()
                    .flatten()
                    .filter_map(|(_, it)| export(it)),
            );
        }
        exports
    }
}

fn arn(service: &str, resource: &str) -> String {
    format!("arn:aws:{service}:{REGION}:{ACCOUNT}:{resource}")
}
