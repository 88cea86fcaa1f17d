use model::TableId;
use model::job::Progress;
use serde_json::json;

use super::*;

fn parse(kind: Kind, more: &Value) -> Result<NewJob, Error> {
    parse_in(kind, more, false)
}

fn parse_in(kind: Kind, more: &Value, is_local: bool) -> Result<NewJob, Error> {
    let key = |name| json!([{"AttributeName": name, "KeyType": "HASH"}]);
    let mut request = json!({
        "TableArn": "arn:aws:dynamodb:local:000000000000:table/books",
        "S3Bucket": "bucket",
        "S3BucketSource": {"S3Bucket": "bucket"},
        "InputFormat": "DYNAMODB_JSON",
        "TableCreationParameters": {
            "TableName": "books",
            "BillingMode": "PAY_PER_REQUEST",
            "AttributeDefinitions": (["p", "g"].map(|it| json!({"AttributeName": it, "AttributeType": "S"}))),
            "KeySchema": key("p"),
            "GlobalSecondaryIndexes": [{"IndexName": "by-g", "KeySchema": key("g"), "Projection": {"ProjectionType": "ALL"}}],
        },
    });
    for (name, value) in more.as_object().unwrap() {
        request[name] = value.clone();
    }
    let request = request.to_string();
    let request = Json::parse(request.as_bytes()).unwrap();
    match kind {
        Kind::Export => NewJob::export(&request, Region::default(), is_local),
        Kind::Import => NewJob::import(&request, is_local),
    }
}

fn import(millis: u64) -> Job {
    let new = parse(Kind::Import, &json!({})).unwrap();
    Job {
        id: JobId { millis, random: 7 },
        table: new.table,
        table_id: None,
        bucket: new.bucket,
        prefix: new.prefix,
        token: new.token,
        request: new.request,
        export: None,
        files: None,
        is_wide: true,
        had_bucket: true,
        progress: Progress::default(),
        end: None,
    }
}

#[test]
fn a_prefix_stays_inside_the_bucket() {
    let good = ["", "a", "a/", "a/b..c/.d", "ä b/%2e%2e"].map(|it| (it, true));
    let bad = [
        "/", "/a", "..", "a/../b", "a/..", "./a", "a//b", "a\\b", "a\nb", "\0",
    ]
    .map(|it| (it, false));
    for (prefix, is_good) in good.into_iter().chain(bad) {
        let more = json!({"S3Prefix": prefix, "S3BucketSource": {"S3Bucket": "bucket", "S3KeyPrefix": prefix}});
        for kind in [Kind::Export, Kind::Import] {
            assert_eq!(parse(kind, &more).is_ok(), is_good, "{prefix:?}");
        }
    }
}

#[test]
fn what_is_not_supported_is_named() {
    for (kind, member, value, named) in [
        (
            Kind::Export,
            "FilterSpecification",
            json!({}),
            "FilterSpecification",
        ),
        (
            Kind::Export,
            "S3BucketOwner",
            json!("111122223333"),
            "S3BucketOwner",
        ),
        (Kind::Import, "InputFormat", json!("ION"), "ION"),
        (
            Kind::Import,
            "S3BucketSource",
            json!({"S3Bucket": "b", "S3BucketOwner": "111122223333"}),
            "S3BucketOwner",
        ),
        (Kind::Import, "InputCompressionType", json!("ZSTD"), "ZSTD"),
        (
            Kind::Import,
            PARAMETERS,
            json!({"LocalSecondaryIndexes": []}),
            "LocalSecondaryIndexes",
        ),
    ] {
        let parsed = parse(kind, &json!({ member: value }));
        let error = parsed.map_or_else(Some, |new| new.unsupported).unwrap();
        assert!(
            error.message.contains(&format!("not support {named}")),
            "{error}"
        );
    }
}

#[test]
fn items_are_checked_like_puts_and_errors_have_no_values() {
    let new = new_table(&import(1), false).unwrap();
    let table = Table {
        settings: new.settings,
        features: new.features,
        ..Table::new(TableId(1), new.name, vec![vec![]])
    };
    assert!(item(r#"{"p":{"S":"a"}}"#, &table, true).is_ok());
    for (json, problem) in [
        (json!({"p": "secret"}), "no valid item"),
        (
            json!({"p": {"S": "a"}, "n": {"N": "secret"}}),
            "no valid item",
        ),
        (json!({"q": {"S": "secret"}}), "Missing the key p"),
        (
            json!({"p": {"S": "secret"}, "g": {"N": "1"}}),
            "Index Key g",
        ),
        (
            json!({"p": {"S": "a"}, "v": {"S": "secret".repeat(70_000)}}),
            "400 KB",
        ),
    ] {
        let error = item(&json.to_string(), &table, true).unwrap_err();
        assert!(
            error.contains(problem) && !error.contains("secret"),
            "{error}"
        );
    }
}

#[test]
fn the_pages_have_each_job_once_and_its_arn_finds_it() {
    let jobs = [3, 2, 1].map(import);
    let (mut request, mut found) = (json!({"PageSize": 2}), Vec::new());
    loop {
        let text = request.to_string();
        let list = List::parse(Kind::Import, &Json::parse(text.as_bytes()).unwrap()).unwrap();
        let page: Value =
            serde_json::from_str(&list.response(jobs.iter(), Region::default())).unwrap();
        for summary in page["ImportSummaryList"].as_array().unwrap() {
            let summary = summary.to_string();
            found.extend(
                Kind::Import
                    .arn(&Json::parse(summary.as_bytes()).unwrap())
                    .unwrap()
                    .1,
            );
        }
        let Some(token) = page["NextToken"].as_str() else {
            break;
        };
        assert_eq!(token.len(), 112);
        request["NextToken"] = token.into();
    }
    assert_eq!(found, jobs.map(|job| job.id));
}

#[test]
fn the_options_of_csv_are_checked_and_kept() {
    let with = |format, csv| {
        parse(
            Kind::Import,
            &json!({"InputFormat": format, OPTIONS: {"Csv": csv}}),
        )
    };
    let new = with("CSV", json!({"Delimiter": "\t", "HeaderList": ["p", "x"]})).unwrap();
    let csv = Csv::of(&new.request).unwrap().unwrap();
    assert!(csv.delimiter == b'\t' && csv.types.keys().eq(["g", "p"]));
    assert_eq!(csv.header.unwrap(), ["p", "x"]);
    for (format, csv, named) in [
        ("DYNAMODB_JSON", json!({}), OPTIONS),
        ("CSV", json!({"Delimiter": "x"}), "delimiter"),
        ("CSV", json!({"Delimiter": ",;"}), "delimiter"),
        ("CSV", json!({"HeaderList": []}), "HeaderList"),
        ("CSV", json!({"HeaderList": ["p", "p"]}), "HeaderList"),
    ] {
        let error = with(format, csv).unwrap_err();
        assert!(error.message.contains(named), "{error}");
    }
}

#[test]
fn the_largest_items_of_an_export_are_imported() {
    let mut table = Table::new(TableId(1), "plain".parse().unwrap(), vec![vec![]]);
    table.settings.schema = KeySchema::plain();
    let zeros = "AAAA".repeat(limits::MAX_VALUE_BYTES / 3);
    let strings = vec![r#"{"S":""}"#; 400_000].join(",");
    for (rest, fits) in [
        (
            format!(r#""value":{{"B":"{zeros}AA=="}},"expires":{{"N":"7"}}"#),
            true,
        ),
        (
            format!(r#""value":{{"B":"{zeros}AA=="}},"other":{{"N":"7"}}"#),
            false,
        ),
        (format!(r#""value":{{"B":"{zeros}AAA="}}"#), false),
        (format!(r#""list":{{"L":[{strings}]}}"#), true),
    ] {
        let json = format!(r#"{{"key":{{"B":"YQ=="}},{rest}}}"#);
        assert_eq!(item(&json, &table, true).is_ok(), fits);
        assert!(item(&json, &table, false).is_err());
    }
}

#[test]
fn local_takes_and_repeats_the_encryption_and_the_owner() {
    let owner = "111122223333";
    let export = json!({"S3SseAlgorithm": "KMS", "S3SseKmsKeyId": "k", "S3BucketOwner": owner});
    let source = json!({"S3BucketSource": {"S3Bucket": "b", "S3BucketOwner": owner}});
    for (kind, more) in [(Kind::Export, export), (Kind::Import, source)] {
        let new = parse_in(kind, &more, true).unwrap();
        assert_eq!(new.unsupported, None);
        let repeated: Value = serde_json::from_str(&new.request).unwrap();
        for (name, value) in more.as_object().unwrap() {
            assert_eq!(repeated[name], *value);
        }
    }
}

#[test]
fn a_kms_key_implies_its_algorithm_and_fits_no_other() {
    let with_key = BucketEncryption::Kms(Some("k".to_owned()));
    for (algorithm, key, expected) in [
        (None, None, Ok(None)),
        (Some("AES256"), None, Ok(Some(BucketEncryption::Aes256))),
        (Some("KMS"), None, Ok(Some(BucketEncryption::Kms(None)))),
        (Some("KMS"), Some("k"), Ok(Some(with_key.clone()))),
        (None, Some("k"), Ok(Some(with_key))),
        (
            Some("AES256"),
            Some("k"),
            Err(Error::validation(
                "S3SseKmsKeyId needs the S3SseAlgorithm KMS",
            )),
        ),
    ] {
        let more = json!({"S3SseAlgorithm": algorithm, "S3SseKmsKeyId": key});
        assert_eq!(parse(Kind::Export, &more).map(|it| it.encryption), expected);
    }
}

#[test]
fn only_local_describes_an_imported_table_as_encrypted() {
    let mut job = import(1);
    let mut request: Value = job.request.parse().unwrap();
    request[PARAMETERS]["SSESpecification"] = json!({"Enabled": true});
    job.request = request.to_string();
    for (is_local, status) in [(true, "ENABLED"), (false, "DISABLED")] {
        let described = crate::table::stored(&new_table(&job, is_local).unwrap().settings);
        assert_eq!(described["SSEDescription"]["Status"], status);
    }
}
