//! What a server does with a file that a client has sent.

use super::*;

fn upload(name: &str, text: &str) -> Upload {
    Upload::new(name, fill(text).into()).unwrap()
}

/// The log, or the error.
fn read_upload(upload: &Upload) -> String {
    let mut log = Log::default();
    let result = upload.read("t", &Format::Json, &mut log);
    result.map_or_else(|error| error.message, |()| log.0.join(" "))
}

#[test]
fn an_upload_opens_nothing_that_it_names() {
    let folder = tempfile::tempdir().unwrap();
    let other = folder.path().join("other.json");
    fs::write(&other, ADA).unwrap();
    let other = other.to_str().unwrap();
    assert_eq!(read_upload(&upload(other, "BOB")), fill("t BOB"));
    for template in [
        format!("service: shop\nprovider: {{name: aws}}\nresources: ${{file({other})}}"),
        r#"BOB {"Resources":{"T":{"Type":"AWS::DynamoDB::Table","Properties":{KEYS}}}}"#.to_owned(),
    ] {
        let error = read_upload(&upload("serverless.yml", &template));
        assert!(error.contains("line 1: this is a template"), "{error}");
    }
}

#[test]
fn an_upload_gives_only_the_items_of_its_table() {
    let batch = r#"{"u":[{"PutRequest":{"Item":ADA}}],"t":[{"PutRequest":{"Item":BOB}}]}"#;
    assert_eq!(read_upload(&upload("f", batch)), fill("t BOB"));
}

#[test]
fn the_limit_of_an_upload_holds_after_unpacking() {
    let blanks = gzip(&" ".repeat(Upload::MAX_BYTES / 20));
    let largest = Upload::new("f", blanks.repeat(20)).unwrap();
    assert_eq!(largest.unpacked_bytes(), Upload::MAX_BYTES);
    let error = Upload::new("f", blanks.repeat(1000)).unwrap_err();
    assert!(error.message.contains("more than 20 MB"), "{error}");
}

#[test]
fn the_name_or_the_beginning_tells_csv_from_json() {
    for (name, text, is_csv) in [
        ("a.CSV.gz", "[Report]\nid", true),
        ("a.jsonl", "damaged\nADA", false),
        ("a.txt", "id\na", true),
        ("csv", "\u{feff}\r\n [ADA]", false),
    ] {
        assert_eq!(upload(name, text).is_csv(), is_csv, "{name}");
    }
}

#[test]
fn a_survey_proposes_what_is_clear_and_asks_about_the_rest() {
    let schema = Log::default().schema("t").unwrap();
    let survey = |bytes: &[u8]| Upload::new("f", bytes.into())?.survey(&Csv::default(), &schema);
    let proposals = survey(b"z,id,,b,e\n1,a,,5,\n2,b,,n/a,")
        .unwrap()
        .proposals();
    let kinds: Vec<_> = proposals.iter().map(|it| (&*it.name, it.kind)).collect();
    let text = Some(Kind::S);
    assert_eq!(
        kinds,
        [("z", Some(Kind::N)), ("id", text), ("b", None), ("e", text)]
    );
    for (bytes, topic) in [
        (&b"id,b\na,5\nb,n/a"[..], Topic::Type("b".to_owned())),
        (b"id;price\n1;1.299\n2;15", Topic::Decimal),
        (b"id,b\na,5\nTotal,5", Topic::Type("b".to_owned())),
        (b"id\nK\xf6ln", Topic::Encoding),
    ] {
        let chosen = survey(bytes).and_then(|it| it.choose(&Csv::default()));
        let error = chosen.unwrap_err();
        let question = error.question.unwrap();
        assert_eq!(question.topic, topic);
        assert!(error.message.starts_with(&question.problem));
        assert!(!question.problem.contains("--"), "{}", question.problem);
    }
    let names: Vec<_> = (0..Upload::MAX_COLUMNS).map(|it| it.to_string()).collect();
    let wide = survey(format!("id,{}", names.join(",")).as_bytes());
    assert!(wide.is_err_and(|it| it.message.contains("more than 1000")));
}
