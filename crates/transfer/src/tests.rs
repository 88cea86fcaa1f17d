//! Files and folders, and what a sink gets from them.

use std::fs;
use std::io::Write as _;

use flate2::{Compression, write::GzEncoder};
use serde_json::json;

use super::*;

mod columns;
mod misreading;
mod uploads;

const ADA: &str = r#"{"id":{"S":"ada"},"n":{"N":"1.00000000000000000000001"}}"#;
const BOB: &str = r#"{"id":{"S":"b😀"}}"#;
const KEYS: &str = r#""KeySchema":[{"AttributeName":"id","KeyType":"HASH"}],"AttributeDefinitions":[{"AttributeName":"id","AttributeType":"S"}]"#;

/// What a sink got, as lines. Then the texts of the warnings.
#[derive(Default)]
struct Log(Vec<String>, Vec<String>);

impl Sink for Log {
    fn define(&mut self, table: &str, _: Definition, _: Place) -> Result<(), String> {
        self.0.push(format!("{table} defined"));
        Ok(())
    }

    fn application(&mut self, application: Application) -> Result<(), String> {
        for (table, definition, at) in application.tables {
            self.define(&table, definition, at)?;
        }
        let triggers = application.triggers.iter();
        self.0
            .extend(triggers.map(|it| format!("{} watched", it.table)));
        Ok(())
    }

    fn item(&mut self, table: &str, item: Item, _: Place) -> Result<(), String> {
        self.schema(table)?.key_of(&item)?;
        self.0.push(format!("{table} {}", item.json));
        Ok(())
    }

    fn schema(&mut self, _: &str) -> Result<Schema, String> {
        let table = serde_json::from_str(&format!("{{{KEYS}}}")).unwrap();
        Ok(Schema::of(&table))
    }

    fn warn(&mut self, warning: String) {
        self.0.push("warning".to_owned());
        self.1.push(warning);
    }
}

fn fill(text: &str) -> String {
    let text = text.replace("ADA", ADA).replace("BOB", BOB);
    text.replace("KEYS", KEYS)
}

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(fill(text).as_bytes()).unwrap();
    encoder.finish().unwrap()
}

fn into(table: &str) -> Options {
    Options {
        table: Some(table.to_owned()),
        ..Options::default()
    }
}

fn typed(column: &str, kind: Kind) -> Csv {
    Csv {
        types: vec![(column.to_owned(), kind)],
        ..Csv::default()
    }
}

/// The log, or the error.
fn read_folder(files: &[(&str, Vec<u8>)], options: &Options) -> String {
    let folder = tempfile::tempdir().unwrap();
    for (name, content) in files {
        let path = folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
    let mut log = Log::default();
    let input = Input::find(&[folder.path().to_owned()]);
    let result = input.and_then(|input| input.read(options, &mut log));
    result.map_or_else(|error| error.message, |()| log.0.join(" "))
}

fn read(text: &str, options: &Options) -> String {
    read_folder(&[("file", fill(text).into())], options)
}

#[test]
fn a_finished_scan_does_not_hide_the_unfinished_one_of_another_table() {
    let files = [
        ("a.json", r#"{"Items":[],"NextToken":"x"}"#.into()),
        ("b.json", r#"{"Items":[]}"#.into()),
    ];
    let seeds = Options {
        names_from_files: true,
        ..Options::default()
    };
    assert_eq!(read_folder(&files, &seeds), "warning");
    assert_eq!(read_folder(&files, &into("t")), "");
}

#[test]
fn every_form_of_json_has_the_same_items() {
    for text in [
        "ADA\nBOB",
        "\u{feff}{\"Item\":ADA}\r\n\r\n\u{feff}{\"Item\": BOB}\r\n",
        "[ADA,\n BOB]",
        r#"{"TableName":"old","Item":ADA} {"TableName":"old","Item":BOB}"#,
        r#"[{"TableName":"u","Item":BOB}, {"TableName":"t","Item":ADA},
            {"Item":BOB,"TableName":"arn:aws:dynamodb:a:1:table/t"}, {"TableName":"v","Item":ADA}]"#,
        r#"{"Count":2,"Items":[ADA,BOB],"ConsumedCapacity":null}"#,
        r#"{"Items":[ADA],"LastEvaluatedKey":BOB}{"Items":[]}[{"Items":[BOB]}]"#,
        r#"{"old":[{"PutRequest":{"Item":ADA}},{"PutRequest":{"Item":BOB}}]}"#,
        r#"{"RequestItems":{"u":[{"PutRequest":{"Item":ADA}}],
            "t":[{"PutRequest":{"Item":ADA}},{"PutRequest":{"Item":BOB}}]}}"#,
        r#"{"id": "ada", "n": 1.00000000000000000000001} {"id":"b😀"}"#,
    ] {
        assert_eq!(read(text, &into("t")), fill("t ADA t BOB"), "{text}");
    }
}

#[test]
fn the_encoding_makes_no_difference() {
    let text = fill(&"BOB\n".repeat(999));
    let marked = format!("\u{feff}{text}");
    for bytes in [
        [gzip(""), gzip(&marked)].concat(),
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ] {
        let expected = fill(&["t BOB"; 999].join(" "));
        assert_eq!(read_folder(&[("file", bytes)], &into("t")), expected);
    }
    let mut cut = gzip(&text);
    cut.pop();
    assert!(read_folder(&[("file", cut)], &into("t")).contains("gzip data is cut off"));
    for (bytes, cause) in [
        (&b"{\0}\0"[..], "UTF-16 without a byte order mark"),
        (b"\xff\xfe{\0\x34\xd8}\0", "UTF-16 is cut off or damaged"),
    ] {
        let error = read_folder(&[("file", bytes.into())], &into("t"));
        assert!(
            error.contains("file, line 1") && error.contains(cause),
            "{error}"
        );
    }
    let rows = "\u{feff}id\na\nb".encode_utf16().flat_map(u16::to_le_bytes);
    let options = Options {
        format: Format::Csv(Csv::default()),
        ..into("t")
    };
    let error = read_folder(&[("file.csv", rows.chain([0]).collect())], &options);
    assert!(error.contains("file.csv, line 3"), "{error}");
}

#[test]
fn what_looks_like_another_form_may_be_an_item_and_errors_name_the_line() {
    let model = r#"{"ModelName":"m","DataModel":[{"TableName":"m",
        "TableFacets":[{"TableData":[BOB]}],"TableData":[ADA]}]}"#;
    let long = format!("{{\"id\":\"{}", "x".repeat(33 << 20));
    for (text, expected) in [
        (
            r#"{"Items":[1],"id":"a"}"#,
            r#"t {"Items":{"L":[{"N":"1"}]},"#,
        ),
        (r#"{"id":{"S":"a"},"Item":{"M":{}}}"#, r#""Item":{"M":{}}}"#),
        ("{\"Table\":{KEYS}}\nADA", "t defined t ADA"),
        (r#"{"id":"a","Item":BOB}"#, r#"t {"id":{"S":"a"},"Item":"#),
        (r#"{"TableName":"t","Item":BOB}"#, "t BOB"),
        (r#"{"Item":BOB,"ResponseMetadata":{}}"#, "t BOB"),
        (r#"{"Table":{KEYS},"ResponseMetadata":{}}"#, "t defined"),
        (
            r#"{"id":"a","Table":{KEYS}}"#,
            r#"t {"id":{"S":"a"},"Table":"#,
        ),
        (
            r#"{"id":"a","ModelName":"m","DataModel":[]}"#,
            r#"t {"id":{"S":"a"},"#,
        ),
        (model, "t defined t BOB t ADA"),
        (
            r#"{"items":{"m":[{"PutRequest":{"Item":BOB}}]},"tables":[{"TableName":"m",KEYS}],"access_patterns":[]}"#,
            "t defined t BOB",
        ),
        (
            r#"{"id":"a","tables":[{KEYS}]}"#,
            r#"t {"id":{"S":"a"},"tables":"#,
        ),
        (r#"{"Items":[ADA],"NextToken":"x"}"#, "t ADA warning"),
        ("", "warning"),
        ("ADA\n{\"id\":{\"S\":\"a\"}\nBOB", "line 2: this is no JSON"),
        ("{\"Items\":[ADA,\nBOB", "line 2: the JSON is cut off"),
        (
            "ADA\n\n{\"n\":1}",
            "line 3: the key attribute `id` is missing",
        ),
        (r#"{"id":1}"#, "has the type N, not S"),
        (r#"{"n":{"N":"1,5"}}"#, "attribute `n`: `1,5`: not a number"),
        (r#"{"n":{"NS":["1","1.0"]}}"#, "twice"),
        (r#"{"t":[{"DeleteRequest":{"Key":BOB}}]}"#, "DeleteRequest"),
        (r#"{"Metadata":{},"Keys":BOB}"#, "incremental"),
        ("$ion_1_0 {Item:{}}", "Ion"),
        ("id,n", "--format csv"),
        (
            r#"{"Resources":{"T":{"Type":"AWS::DynamoDB::Table"}}}"#,
            "t defined",
        ),
        (
            "Resources:\n  T:\n    Type: AWS::Serverless::SimpleTable",
            "t defined",
        ),
        (
            r#"{"id":"a","Resources":{"T":{"Type":"AWS::X"}}}"#,
            r#"t {"id""#,
        ),
        (
            r#"{KEYS,"DeletionProtectionEnabled":{"Ref":"P"}}"#,
            "function `Ref`",
        ),
        (
            r#"{"Item":BOB,"ConditionExpression":"a = b"}"#,
            "warning t BOB",
        ),
        (
            r#"{"TableName":"u","Item":ADA}{"TableName":"v","Item":BOB}"#,
            "line 1: the input has several",
        ),
        (
            r#"{"id":{"S":"a"},"m":{"M":{"b":1}}}"#,
            "no value with one type",
        ),
        (
            &model.replace("ADA", r#"{"id":{"S":"a"},"m":{"M":{"b":1}}}"#),
            r#"{"M":{"b":{"N":"1"}}}"#,
        ),
        (
            "{\"Table\":{\"TableName\":\"a\",KEYS}}{\"TableName\":\"b\",KEYS}",
            "several tables",
        ),
        (&long, "32 MiB"),
    ] {
        let found = read(text, &into("t"));
        assert!(found.contains(&fill(expected)), "{expected}: {found}");
    }
}

#[test]
fn skipped_lines_may_be_damaged_and_still_define_the_table() {
    for (text, expected) in [
        ("{\"Table\":{KEYS}}\n{\"id\":{\"S\nBOB", "t defined t BOB"),
        ("{\n\"Items\":[ADA,\nBOB]}", "t BOB"),
        ("ADA\n\nBOB", "t BOB"),
        ("service: orders\nADA\nBOB", "t BOB"),
        ("service: orders\n\n  BOB", "t BOB"),
        (
            "Resources:\n  t:\n    {Type: 'AWS::Serverless::SimpleTable'}",
            "t defined",
        ),
        (
            "{\"TableName\":\"t\",\"Item\":ADA}\n\n{\"TableName\":\"u\",\"Item\":BOB}",
            "",
        ),
    ] {
        let options = Options {
            skip: 2,
            ..into("t")
        };
        assert_eq!(read(text, &options), fill(expected), "{text}");
    }
}

#[test]
fn csv_has_any_delimiter_and_the_given_types() {
    for (text, kind, expected) in [
        (
            "id,n\nada,1.00000000000000000000001\nb😀,",
            Kind::N,
            "t ADA t BOB",
        ),
        (
            "\u{feff}sep=;\r\nn; id\r\n;\r\n;\"b😀\"\r\n",
            Kind::N,
            "t BOB",
        ),
        ("id\tn\na\tTRUE", Kind::Bool, r#"{"BOOL":true}"#),
        ("id;n\na;[1,2]", Kind::NS, r#"{"NS":["1","2"]}"#),
        ("id;n\na;[1]", Kind::L, r#"{"L":[{"N":"1"}]}"#),
        ("id;n\na;[{\"N\":\"1\"}]", Kind::L, r#"{"L":[{"N":"1"}]}"#),
        (
            "id,n\r\n\"a\r\nb\",1\r\n\r\nc,x",
            Kind::N,
            "line 5: attribute `n`",
        ),
        (
            "id,n\na,\"open\nb,c",
            Kind::S,
            "line 2: can't read it: a quote",
        ),
        (
            "id,n\na,\"open\nb,5\" disk",
            Kind::S,
            "line 2: text follows a closing quote",
        ),
        ("id,n\n\"a\",\"5\"\" disk\"", Kind::S, r#"{"S":"5\" disk"}"#),
        ("id,n\na,b,c", Kind::S, "line 2: the row has 3 cells"),
        (
            "id,n\na,b\n\u{feff}id,n",
            Kind::S,
            "line 3: the row repeats",
        ),
        ("id,m\na,b", Kind::S, "column `n`, for --types"),
        ("ID,n\na,b", Kind::S, "but has `ID`, `n`"),
        ("id,n\na, b", Kind::S, "warning t"),
        ("id, n\na, b", Kind::S, r#""n":{"S":"b"}"#),
        ("id, m, n\na,\" c\", b", Kind::S, r#""m":{"S":" c"}"#),
        ("id, n\na, \"b\"", Kind::S, "before an opening quote"),
        (
            "id (S);n (S);m (NS)\na;b;{ 1, 2 }",
            Kind::S,
            r#""m":{"NS":["1","2"]}"#,
        ),
        ("id (S),n (S),\na,b,", Kind::S, r#""n":{"S":"b"}"#),
        ("id (S),n\na,b", Kind::S, "column `n` has no type"),
        ("id;n;m (L)\na;b;1", Kind::S, r#""m (L)":{"S":"1"}"#),
        ("id (S);n (S)\nid (S);n (S)", Kind::S, "the row repeats"),
    ] {
        let options = Options {
            format: Format::Csv(typed("n", kind)),
            ..into("t")
        };
        let found = read(text, &options);
        assert!(found.contains(&fill(expected)), "{text}: {found}");
    }
}

#[test]
fn an_export_needs_all_its_parts_and_items() {
    let text = |text: &str| fill(text).into_bytes();
    let table = json!({
        "Table": { "TableName": "t" }, "TimeToLiveDescription": {}, "Tags": [], "ItemCount": 2,
        "Parts": [{ "File": "part-00000.json.gz", "ItemCount": 2 }],
    });
    let ours = [
        (
            "export.json",
            text(r#"{"MinidynamoExport":1,"Tables":["t"]}"#),
        ),
        ("tables/t/table.json", text(&table.to_string())),
        ("tables/t/part-00000.json.gz", gzip("ADA\nBOB")),
    ];
    let s3 = [
        (
            "x/manifest-summary.json",
            text(r#"{"tableArn":"table/t","itemCount":2}"#),
        ),
        (
            "x/manifest-files.json",
            text(r#"{"itemCount":2,"dataFileS3Key":"data/a.gz"}"#),
        ),
        ("x/data/a.gz", gzip("ADA\nBOB")),
    ];
    let dump = [
        ("t/schema.json", text(r#"{"Table":{KEYS}}"#)),
        (
            "t/data/0001.json",
            text(r#"{"Items":[ADA],"LastEvaluatedKey":ADA}"#),
        ),
        ("t/data/0002.json", text(r#"{"Items":[BOB]}"#)),
    ];
    let options = Options::default();
    for (mut files, first_needed) in [(ours, 0), (s3, 0), (dump, 1)] {
        assert!(read_folder(&files, &options).ends_with(&fill("t ADA t BOB")));
        for index in first_needed..files.len() {
            let mut rest = files.to_vec();
            let (name, _) = rest.remove(index);
            assert!(read_folder(&rest, &options).contains("missing"), "{name}");
        }
        if first_needed == 0 {
            files[2].1 = gzip("ADA");
            assert!(read_folder(&files, &options).contains("the manifest says 2"));
        }
    }
}

#[test]
fn a_dump_needs_its_only_page() {
    let files = [
        ("t/schema.json", fill(r#"{"Table":{KEYS}}"#).into_bytes()),
        ("t/data/.keep", Vec::new()),
    ];
    let found = read_folder(&files, &Options::default());
    assert!(found.contains("0001.json: this part"), "{found}");
}

#[test]
fn properties_of_cloudformation_keep_their_stream_expiry_and_protection() {
    let properties = json!({
        "StreamSpecification": {"StreamViewType": "KEYS_ONLY"},
        "TimeToLiveSpecification": {"AttributeName": "until", "Enabled": true},
        "DeletionProtectionEnabled": "true",
    });
    let Definition { table, expiry, .. } = Definition::parse(&properties.to_string()).unwrap();
    assert_eq!(table["StreamSpecification"]["StreamEnabled"], true);
    assert_eq!(table["DeletionProtectionEnabled"], true);
    assert_eq!(expiry.as_deref(), Some("until"));
}

#[test]
fn templates_come_before_items_and_their_triggers_follow_a_renamed_table() {
    let template = r#"{"Resources": {
        "old": {"Type": "AWS::DynamoDB::Table", "Properties": {"StreamSpecification": {"StreamViewType": "KEYS_ONLY"}}},
        "M": {"Type": "AWS::Lambda::EventSourceMapping", "Properties": {
            "FunctionName": "f", "EventSourceArn": {"Fn::GetAtt": "old.StreamArn"}}}}}"#;
    let files = [
        ("a.json", BOB.into()),
        ("out/cdk.out", "{}".into()),
        ("out/manifest.json", "{}".into()),
        ("out/App.template.json", template.into()),
    ];
    let expected = fill("t defined t watched t BOB");
    assert_eq!(read_folder(&files, &into("t")), expected);
    let joined = [("file", format!("{template}\n{BOB}").into())];
    assert_eq!(read_folder(&joined, &into("t")), expected);
    let latin = [("file", b"\n  Resources:\n# \xe4\n".to_vec())];
    assert!(read_folder(&latin, &into("t")).contains("line 3: the text is neither"));
}

#[test]
fn an_assembly_of_cdk_goes_by_its_manifests() {
    let stack = |file: &str| json!({"type": "aws:cloudformation:stack", "properties": {"templateFile": file}});
    let table = |name: &str| {
        let properties =
            json!({"TableName": name, "StreamSpecification": {"StreamViewType": "KEYS_ONLY"}});
        json!({
            "Resources": {"T": {"Type": "AWS::DynamoDB::Table", "Properties": properties}},
            "Outputs": {"S": {"Value": {"Fn::GetAtt": ["T", "StreamArn"]}}},
        })
    };
    let url = json!({"Fn::Join": ["", ["https://", {"Ref": "Bucket"}, "/5e1f.json"]]});
    let parent = json!({"Resources": {"N": {"Type": "AWS::CloudFormation::Stack", "Properties": {"TemplateURL": url}}}});
    let stream = json!({"Fn::GetStackOutput": {"StackName": "Data", "OutputName": "S"}});
    let mapping = json!({"FunctionName": "f", "EventSourceArn": stream});
    let child = json!({"Resources": {"M": {"Type": "AWS::Lambda::EventSourceMapping", "Properties": mapping}}});
    let stage = json!({"type": "cdk:cloud-assembly", "properties": {"directoryName": "stage"}});
    let mut named = stack("B.template.json");
    named["properties"]["stackName"] = "Data".into();
    let (jobs, empty) = (stack("A.template.json"), stack("Empty.template.json"));
    let files = [
        ("cdk.out", json!({})),
        (
            "manifest.json",
            json!({"artifacts": {"A": jobs, "B": named, "E": empty, "S": stage}}),
        ),
        ("A.template.json", parent),
        (
            "A.assets.json",
            json!({"files": {"5e1f": {"source": {"path": "AN.nested.template.json"}}}}),
        ),
        ("AN.nested.template.json", child),
        ("B.template.json", table("near")),
        ("Empty.template.json", json!({})),
        ("Removed.template.json", table("stale")),
        ("stage/cdk.out", json!({})),
        (
            "stage/manifest.json",
            json!({"artifacts": {"Data": stack("Data.template.json")}}),
        ),
        ("stage/Data.template.json", table("far")),
    ];
    let files = files.map(|(name, json)| (name, json.to_string().into_bytes()));
    assert_eq!(
        read_folder(&files, &Options::default()),
        "near defined far defined near watched"
    );
}

#[test]
fn files_of_other_tools_are_read_or_name_the_command() {
    let table = r#"{"Resources": {"Birds": {"Type": "AWS::DynamoDB::Table"}}"#;
    let plan =
        r#"{"format_version": "1.2", "terraform_version": "1", "values": {"root_module": {}}}"#;
    for (name, text, expected) in [
        (
            "t.json",
            format!(r#"{table}, "Hooks": {{}}}}"#),
            "t defined",
        ),
        ("t.json", format!(r#"{table}, "id": "an item"}}"#), "t {"),
        (
            "t.json",
            r#"{"Parameters": {}, "Rules": {}}"#.into(),
            "warning",
        ),
        (
            "t.json",
            r#"{"id": "a", "service": "s", "provider": {"name": "aws"}}"#.into(),
            "t {",
        ),
        (
            "serverless.json",
            format!(r#"{{"service": "s", "provider": {{"name": "aws"}}, "resources": {table}}}}}"#),
            "t defined",
        ),
        (
            "t.json",
            r#"{"service": "s", "provider": {"name": "aws"}, "resources": ["a"]}"#.into(),
            "the key attribute `id` is missing",
        ),
        ("state.json", plan.into(), "warning"),
        (
            "state.json",
            plan.replace("1.2", "2.0"),
            "format `2.0` is not supported",
        ),
        (
            "serverless.ts",
            "  service: 's',".into(),
            "`serverless print",
        ),
        (
            "serverless-compose.yml",
            "services:".into(),
            "serverless.yml of each",
        ),
        ("main.tf", "resource".into(), "`terraform show -json"),
    ] {
        let found = read_folder(&[(name, text.into_bytes())], &into("t"));
        assert!(found.contains(expected), "{name}, {expected}: {found}");
    }
}

#[test]
fn other_output_of_terraform_names_the_command_for_a_plan() {
    let read = |text: &str| read_folder(&[("t.json", text.as_bytes().to_vec())], &into("t"));
    for text in [
        r#"{"format_version":"1.0"}"#,
        r#"{"@level":"info","@message":"","@module":"tofu.ui","tofu":"1","type":"version","ui":"1.2"}"#,
        r#"{"version":4,"terraform_version":"1","serial":1,"lineage":"a","outputs":{},"resources":[]}"#,
    ] {
        assert!(read(text).contains("`terraform show -json"), "{text}");
        let item = text.replacen('{', r#"{"id":"a","#, 1);
        assert!(read(&item).contains("t {"), "{item}");
    }
    let saved = format!("PK\x03\x04{}tfplan", "-".repeat(26));
    assert!(read(&saved).contains("`terraform show -json"));
}
