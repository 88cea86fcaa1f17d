//! Recognises what a JSON object is, by its members.
//!
//! An item may have attributes with names like `Items`. But it also has a key, so it has a member
//! that the other forms lack.

use std::ops::Range;

use templates::Origin;

use crate::{item, json};

/// What tools add to any request or response.
const EXTRAS: [&str; 5] = [
    "ConsumedCapacity",
    "ResponseMetadata",
    "$metadata",
    "ReturnConsumedCapacity",
    "ReturnItemCollectionMetrics",
];
const PAGE: [&str; 5] = [
    "Items",
    "Count",
    "ScannedCount",
    "LastEvaluatedKey",
    "NextToken",
];
/// What a request or a record has beside a wrapped item.
const WRAPPER: [&str; 8] = [
    "Item",
    "Metadata",
    "TableName",
    "ConditionExpression",
    "ExpressionAttributeNames",
    "ExpressionAttributeValues",
    "ReturnValues",
    "ReturnValuesOnConditionCheckFailure",
];

const MCP_MODEL: [&str; 3] = ["tables", "items", "access_patterns"];

/// The sections of a template of CloudFormation or SAM.
const SECTIONS: [&str; 11] = [
    "AWSTemplateFormatVersion",
    "Conditions",
    "Description",
    "Globals",
    "Mappings",
    "Metadata",
    "Outputs",
    "Parameters",
    "Resources",
    "Rules",
    "Transform",
];

/// The settings of a Serverless service that are no sections.
const SERVICE: [&str; 9] = [
    "app",
    "configValidationMode",
    "deprecationNotificationMode",
    "frameworkVersion",
    "functions",
    "org",
    "resources",
    "service",
    "useDotenv",
];

pub(crate) const ION: &str = "Ion is not supported: export the table as DynamoDB JSON";
pub(crate) const INCREMENTAL: &str =
    "this is an incremental export, or another list of changes: use `minidynamo apply`";
pub(crate) const MANIFEST: &str =
    "this is the manifest of an export: import the folder that contains it";
pub(crate) const OWN_STATE: &str =
    "this is Terraform's own state: run `terraform show -json > state.json`, and import that";
const OLD_PIPELINE: &str =
    "this is an old export of Data Pipeline or Hive, which is no JSON: export the table again";
const SPREADSHEET: &str = "this is a spreadsheet or another office document: save it as CSV";
const STREAMED_DATABASE: &str =
    "an SQLite database can't be read from a pipe, or gzipped: give the path of the plain file";
/// How the archives of Excel, LibreOffice and libraries for them begin.
const OFFICE_FILES: [&str; 5] = [
    "[Content_Types].xml",
    "_rels/",
    "docProps/",
    "xl/",
    "mimetype",
];
const NO_PLAN: &str = "this output of Terraform is no plan in JSON: run `terraform plan -out=tfplan` and `terraform show -json tfplan > plan.json`, and import plan.json";

pub(crate) enum Shape {
    /// An item, in this part of the text.
    Item(Range<usize>),
    /// A table's definition, in this part of the text.
    Definition(Range<usize>),
    /// The response to a scan or a query.
    Page,
    /// The `RequestItems` of `BatchWriteItem`, for these tables.
    Batch(Vec<String>),
    /// A whole request of `BatchWriteItem`, for these tables.
    Request(Vec<String>),
    /// A model of NoSQL Workbench.
    Model,
    /// A model of AWS's MCP server for DynamoDB: definitions, and a batch.
    McpModel,
    /// A template of CloudFormation, SAM, CDK or Serverless, or a plan of Terraform.
    Template(Origin),
    Refused(&'static str),
}

/// Why a file or a line that begins with these bytes is refused.
pub(crate) fn foreign(start: &[u8]) -> Option<&'static str> {
    // The byte 3 ends each name of an attribute.
    let first_control = start.iter().position(u8::is_ascii_control);
    if start.starts_with(b"$io") {
        Some(ION)
    } else if first_control.is_some_and(|at| start[at..].starts_with(b"\x03{\"")) {
        Some(OLD_PIPELINE)
    } else {
        binary(start)
    }
}

/// The same for the beginnings that no text has.
pub(crate) fn binary(start: &[u8]) -> Option<&'static str> {
    // A ZIP archive has the name of its first file here.
    let first_is = |name: &str| {
        start
            .get(30..)
            .is_some_and(|it| it.starts_with(name.as_bytes()))
    };
    match start {
        [0xe0, 1, 0, ..] => Some(ION),
        [b'P', b'K', 3, ..] if first_is("tfplan") => Some(NO_PLAN),
        [b'P', b'K', 3, ..] if OFFICE_FILES.into_iter().any(first_is) => Some(SPREADSHEET),
        [0xd0, 0xcf, 0x11, 0xe0, ..] => Some(SPREADSHEET),
        [b'P', b'K', 3, ..] | [0x28, 0xb5, 0x2f, ..] => {
            Some("only gzip is supported: unpack the file")
        }
        _ if start.starts_with(crate::sqlite::MAGIC) => Some(STREAMED_DATABASE),
        _ => None,
    }
}

/// The beginning of a long object is enough.
pub(crate) fn of(text: &str) -> Shape {
    // No form but a batch has more members.
    let members = json::members(text).take(32);
    let members: Vec<_> = members
        .map(|(name, value)| (json::bare(name).unwrap_or(name), value))
        .filter(|(name, _)| !EXTRAS.contains(name))
        .collect();
    let get = |wanted: &str| members.iter().find(|it| it.0 == wanted).map(|it| it.1);
    let has = |name: &str| get(name).is_some();
    let has_only = |names: &[&str]| members.iter().all(|(name, _)| names.contains(name));
    let is_list = |name: &str| get(name).is_some_and(|it| it.starts_with('['));
    let range = |part: &str| offset(text, part)..offset(text, part) + part.len();

    if let Some(inner) = get("Item")
        && inner.starts_with('{')
        && has_only(&WRAPPER)
        && is_wrapped(inner, has_only(&["Item"]))
    {
        return Shape::Item(range(inner));
    }
    let is_manifest = has("dataFileS3Key") && has("md5Checksum")
        || has("manifestFilesS3Key") && has("exportArn")
        || has("MinidynamoExport")
        || has("Table") && has("Parts") && has("TimeToLiveDescription");
    if is_manifest {
        return Shape::Refused(MANIFEST);
    }
    if let Some(table) = get("Table").or_else(|| get("TableDescription"))
        && members.len() == 1
        && json::member(table, "KeySchema").is_some_and(|it| it.starts_with('['))
    {
        return Shape::Definition(range(table));
    }
    if let [("PutRequest", put)] = members[..]
        && let Some(inner) = json::member(put, "Item")
    {
        return Shape::Item(range(inner));
    }
    if let [("RequestItems", batch)] = members[..]
        && let Some(tables) = tables_of_batch(batch)
    {
        return Shape::Request(tables);
    }
    let is_change = has_only(&["Metadata", "Keys", "NewImage", "OldImage"]);
    let has_tables = |list: &str| {
        let first = json::elements(list).next();
        first.is_some_and(|table| json::member(table, "TableName").is_some())
    };
    let is_model = has_only(&["ModelName", "ModelMetadata", "DataModel"])
        || get("DataModel").is_some_and(has_tables);
    if is_list("KeySchema") && is_list("AttributeDefinitions") {
        Shape::Definition(0..text.len())
    } else if is_list("DataModel") && has("ModelName") && is_model {
        Shape::Model
    } else if has_only(&MCP_MODEL) && get("tables").is_some_and(has_definitions) {
        Shape::McpModel
    } else if let Some(origin) = template(&members) {
        Shape::Template(origin)
    } else if let Some(advice) = instead_of_plan(&members) {
        Shape::Refused(advice)
    } else if is_change && has("Metadata") && has("Keys") {
        Shape::Refused(INCREMENTAL)
    } else if has("DeleteRequest") && members.len() == 1 {
        Shape::Refused("a DeleteRequest can't be imported: remove it")
    } else if text.starts_with("{Item:") {
        Shape::Refused(ION)
    } else if let Some(tables) = tables_of_batch(text) {
        Shape::Batch(tables)
    } else if is_list("Items") && has_only(&PAGE) {
        Shape::Page
    } else {
        Shape::Item(0..text.len())
    }
}

fn has_definitions(list: &str) -> bool {
    let first = json::elements(list).next();
    let schema = first.and_then(|table| json::member(table, "KeySchema"));
    list.starts_with('[') && schema.is_some_and(|it| it.starts_with('['))
}

/// The tool whose template has these members. They must not be those of an item that is about one.
fn template(members: &[(&str, &str)]) -> Option<Origin> {
    let get = |wanted: &str| members.iter().find(|it| it.0 == wanted).map(|it| it.1);
    // Such a value can't be an item's key.
    let is_section = |value: &str| value.starts_with(['{', '[']) && item::typed(value).is_none();
    let has_only = |names: &[&str]| {
        let mut members = members.iter();
        members.all(|(name, value)| names.contains(name) || is_section(value))
    };
    if get("terraform_version").is_some() && get("format_version").is_some() {
        let values = get("planned_values").or_else(|| get("values"))?;
        return json::member(values, "root_module").map(|_| Origin::Terraform);
    }
    let is_template = if get("service").is_some() {
        let provider = get("provider").and_then(|it| json::member(it, "name"));
        // An item may have the key `service`, and lists or maps with these names.
        let has = |name: &str, part: &str| {
            get(name).is_some_and(|it| it.contains(part) || it.contains("\"${"))
        };
        let has_parts = has("functions", "\"events\"") || has("resources", "\"Resources\"");
        provider == Some("\"aws\"") && has_only(&SERVICE) && has_parts
    } else if get("Resources").is_some_and(has_resources) {
        has_only(&SECTIONS)
    } else {
        let has_section = ["Parameters", "Resources", "Rules"]
            .into_iter()
            .any(|it| get(it).is_some());
        let has_version = get("AWSTemplateFormatVersion") == Some("\"2010-09-09\"");
        has_section && (has_only(&[]) || has_version && has_only(&SECTIONS))
    };
    is_template.then_some(Origin::Any)
}

/// The advice for other JSON of Terraform or OpenTofu. An item about it has a key as well.
fn instead_of_plan(members: &[(&str, &str)]) -> Option<&'static str> {
    let is = |needed: &[&str], optional: &[&str]| {
        let is_plain = |name: &&str| {
            members
                .iter()
                .any(|it| it.0 == *name && !it.1.starts_with('{'))
        };
        let is_listed = |name| needed.contains(&name) || optional.contains(&name);
        members.iter().all(|it| is_listed(it.0)) && needed.iter().all(is_plain)
    };
    let is_log = is(
        &["@level", "@message", "@module", "type", "ui"],
        &["@timestamp", "terraform", "tofu"],
    );
    if is_log || is(&["format_version"], &["terraform_version"]) {
        return Some(NO_PLAN);
    }
    let state = [
        "version",
        "terraform_version",
        "serial",
        "lineage",
        "resources",
    ];
    is(&state, &["outputs", "check_results"]).then_some(OWN_STATE)
}

fn has_resources(section: &str) -> bool {
    let mut types = json::members(section).filter_map(|(_, it)| json::member(it, "Type"));
    types.any(|name| name.starts_with("\"AWS::"))
        || json::members(section).any(|(name, _)| name.starts_with("\"Fn::ForEach::"))
}

/// The table that a request of `PutItem` names. `None` for all other shapes.
pub(crate) fn table_of_put(text: &str) -> Option<String> {
    let name = json::string(json::member(text, "TableName")?)?;
    let name = name.split_once(":table/").map_or(&*name, |(_, name)| name);
    matches!(of(text), Shape::Item(part) if part.start > 0).then(|| name.to_owned())
}

/// Whether the member `Item` is the item, and not one of its attributes.
fn is_wrapped(inner: &str, is_alone: bool) -> bool {
    match item::typed(inner) {
        // Such an attribute can't be the key, which an item needs.
        Some((_, content)) => is_alone && content.starts_with('{'),
        None => is_alone || has_types(inner),
    }
}

/// Whether an object has members, and each is a value with a type.
pub(crate) fn has_types(text: &str) -> bool {
    let mut members = json::members(text).peekable();
    members.peek().is_some() && members.all(|(_, value)| item::typed(value).is_some())
}

/// The names of the members, if all are lists of write requests, and one has some.
fn tables_of_batch(text: &str) -> Option<Vec<String>> {
    let (mut tables, mut has_requests) = (Vec::new(), false);
    for (name, requests) in json::members(text).take(1000) {
        if !requests.starts_with('[') {
            return None;
        }
        if let Some(first) = json::elements(requests).next() {
            let request = json::member(first, "PutRequest");
            let request = request.or_else(|| json::member(first, "DeleteRequest"))?;
            // In the items of a scan, an attribute may have such a name.
            if item::typed(request).is_some() {
                return None;
            }
            has_requests = true;
        }
        tables.push(json::string(name)?.into_owned());
    }
    has_requests.then_some(tables)
}

/// Where a part of a text begins.
pub(crate) fn offset(text: &str, part: &str) -> usize {
    part.as_ptr().addr() - text.as_ptr().addr()
}
