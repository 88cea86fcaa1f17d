//! Who may use Lambda's calls.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dynamodb::access::Right;
use router::{Function, Functions, RouterService};
use serde_json::{Value, json};
use triggers::Outcome;

use super::{exchange, keys_without, samples, send, signed_request, start_with};

pub const MAPPINGS: &str = "/2015-03-31/event-source-mappings";
const HEADER: (&str, &str) = ("user-agent", "test");

/// The function `ours` lists the table `orders`, and `theirs` does not.
pub struct Teams;

#[async_trait::async_trait]
impl Functions for Teams {
    fn names(&self) -> Vec<String> {
        vec!["ours".to_owned(), "theirs".to_owned()]
    }

    fn find(&self, name: &str) -> Option<Function> {
        let pattern = match name {
            "ours" => "ord*",
            "theirs" => "own-*",
            _ => return None,
        };
        Some(Function {
            target: name.to_owned(),
            timeout: Duration::from_secs(1),
            max_calls: 1,
            tables: vec![pattern.to_owned()],
        })
    }

    async fn invoke(&self, _: &str, _: Bytes, _: bool) -> Outcome {
        Outcome::Success
    }
}

/// Sends a signed request, checks the status, and returns the body.
pub async fn call(
    router: &RouterService,
    key: &str,
    line: &str,
    body: &Value,
    status: u16,
) -> Value {
    let request = signed_request(key, "lambda", line, HEADER, &body.to_string());
    let (head, answer) = exchange(router, &request).await;
    assert_eq!(
        head[9..12],
        status.to_string(),
        "{key} {line} {body}: {answer}"
    );
    assert_eq!(
        head.contains("errortype: AccessDeniedException"),
        status == 403,
        "{head}"
    );
    answer
}

/// Creates the table `orders`, and returns the ARN of its stream.
pub async fn create_stream(router: &RouterService) -> Value {
    let mut table = samples("CreateTable", "orders").1.remove(0);
    table["StreamSpecification"] = json!({"StreamEnabled": true, "StreamViewType": "KEYS_ONLY"});
    send(router, "admin", "CreateTable", &table).await;
    let active = async {
        loop {
            let found = send(
                router,
                "admin",
                "DescribeTable",
                &json!({"TableName": "orders"}),
            )
            .await;
            if found["Table"]["TableStatus"] == "ACTIVE" {
                return found["Table"]["LatestStreamArn"].clone();
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), active)
        .await
        .unwrap()
}

#[cfg(feature = "mutants")]
#[test]
fn an_update_that_is_not_checked_is_noticed() {
    mutants::assert_noticed(
        mutants::Mutant("TriggerUpdateUnchecked"),
        rights_hold_for_every_call_of_lambda,
        "left: \"202\"",
    );
}

#[tokio::test]
async fn rights_hold_for_every_call_of_lambda() {
    let (_cluster, router) = &start_with(|it| it.functions = Some(Arc::new(Teams))).await;
    let stream = create_stream(router).await;
    let new = json!({"EventSourceArn": stream, "FunctionName": "ours", "StartingPosition": "TRIM_HORIZON"});
    let (create, none) = (format!("POST {MAPPINGS}/"), json!({}));
    let created = call(router, "admin", &create, &new, 202).await;
    let one = format!("{MAPPINGS}/{}", created["UUID"].as_str().unwrap());
    let arn = created["EventSourceMappingArn"].as_str().unwrap();
    let tags = format!("/2017-03-31/tags/{}", arn.replace(':', "%3A"));
    let (update, delete) = (format!("PUT {one}"), format!("DELETE {one}"));

    for (line, body, status) in [
        (&create, &new, 409),
        (&format!("GET {one}"), &none, 200),
        (&update, &json!({"BatchSize": 5}), 202),
        (
            &format!("POST {tags}"),
            &json!({"Tags": {"a": "1", "b c": "2"}}),
            204,
        ),
        (&format!("DELETE {tags}?tagKeys=b%20c"), &none, 204),
        (&format!("GET {tags}"), &none, 200),
    ] {
        for key in keys_without(Right::Admin) {
            let refusal = call(router, key, line, body, 403).await.to_string();
            assert!(*line == create || !refusal.contains("orders"), "{refusal}");
        }
        call(router, "admin", line, body, status).await;
    }
    let listed = call(router, "admin", &format!("GET {tags}"), &none, 200).await;
    assert_eq!(listed, json!({"Tags": {"a": "1"}}));

    let list = format!("GET {MAPPINGS}?FunctionName=ours");
    call(router, "writer", &list, &none, 403).await;
    for (key, count) in [("stranger", 0), ("admin", 1)] {
        let listed = call(router, key, &list, &none, 200).await;
        assert_eq!(
            listed["EventSourceMappings"].as_array().unwrap().len(),
            count
        );
        let as_sync = send(router, key, "ListEventSourceMappings", &none).await;
        assert_eq!(
            as_sync["EventSourceMappings"].as_array().unwrap().len(),
            count
        );
    }
    let refused = send(router, "writer", "ListEventSourceMappings", &none).await;
    assert!(refused.to_string().contains("lacks the right"), "{refused}");

    // A signature holds only for its service, method, path and query.
    let signed = |service, line: &str| signed_request("admin", service, line, HEADER, "");
    for request in [
        signed("dynamodb", &list),
        signed("lambda", &format!("GET {one}")).replacen("GET", "DELETE", 1),
        signed("lambda", &list).replacen(MAPPINGS, &one, 1),
        signed("lambda", &list).replacen("ours", "theirs", 1),
    ] {
        let (head, _) = exchange(router, &request).await;
        assert!(
            head.contains("InvalidSignatureException"),
            "{request}: {head}"
        );
    }

    let to = |arn: &str| json!({"OnFailure": {"Destination": arn}});
    for (member, value) in [
        ("FunctionName", json!("theirs")),
        ("FunctionName", json!("missing")),
        ("DestinationConfig", to("arn:aws:s3:::bucket")),
        (
            "DestinationConfig",
            to("arn:aws:lambda:local:000000000000:function:theirs"),
        ),
    ] {
        call(router, "admin", &update, &json!({member: value}), 403).await;
        let mut new = new.clone();
        new[member] = value;
        call(router, "admin", &create, &new, 403).await;
    }
    call(
        router,
        "operator",
        &update,
        &json!({"FunctionName": "theirs"}),
        202,
    )
    .await;
    call(router, "admin", &update, &json!({"Enabled": true}), 403).await;
    for (key, status) in [
        ("writer", 403),
        ("stranger", 403),
        ("admin", 202),
        ("admin", 404),
    ] {
        call(router, key, &delete, &none, status).await;
    }
}

#[tokio::test]
async fn without_keys_foreign_pages_cannot_call_lambda() {
    let (_cluster, router) = start_with(|options| {
        let port = options.dynamodb.as_mut().unwrap();
        (port.access_keys, port.sources.any_host) = (None, true);
    })
    .await;
    for (method, header, status) in [
        ("GET", "Accept: */*", "200"),
        ("GET", "Origin: http://localhost:3000", "200"),
        ("GET", "Accept-Language: en", "403"),
        ("GET", "Origin: http://example.com", "403"),
        ("POST", "Origin: http://example.com", "403"),
        ("PATCH", "Accept: */*", "404"),
    ] {
        let request =
            format!("{method} {MAPPINGS} HTTP/1.1\r\nHost: example.com\r\n{header}\r\n\r\n");
        let (head, body) = exchange(&router, &request).await;
        assert_eq!(&head[9..12], status, "{request}{body}");
    }
}
