//! STS's calls on DynamoDB's port, and requests with their temporary keys.

use std::fmt::Write as _;
use std::sync::Arc;

use dynamodb::access::KeyFiles;
use dynamodb::signature::Signer;
use router::{Demands, Keyring, RouterService};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::costs::units_by_key;
use crate::rights::{signed_request, start_with};
use crate::security::client;
use crate::support::{eventually, now_millis};

const FORM: &str = "application/x-www-form-urlencoded";
const ASSUME: &str =
    "Action=AssumeRole&RoleArn=arn:aws:iam::000000000000:role/reader&RoleSessionName=job";

/// `fields` are those of the role, apart from its name and its trust.
fn files(role: &str, fields: &str) -> KeyFiles {
    let text = format!(
        "token_secret = '0123456789abcdef0123456789abcdef'\n\
         [[key]]\nid = 'shop'\nrights = 'admin'\nsecret = 'secret'\n\
         [[key]]\nid = 'operator'\nrights = 'operator'\nsecret = 'secret'\n\
         [[role]]\nname = '{role}'\n{fields}\ntrust = 'trust.json'\n"
    );
    let trust = r#"{"Version": "2012-10-17", "Statement": {"Effect": "Allow",
        "Action": ["sts:AssumeRole", "sts:TagSession"],
        "Principal": {"AWS": "arn:aws:iam::000000000000:user/shop"}}}"#;
    let files = [("trust.json".to_owned(), trust.to_owned())].into();
    KeyFiles {
        text,
        files,
        ..KeyFiles::default()
    }
}

async fn exchange(router: &RouterService, request: &str) -> String {
    let address = router.dynamodb_address().unwrap();
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    stream.shutdown().await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response
}

async fn call(router: &RouterService, key: &str, form: &str) -> String {
    let request = signed_request(key, "sts", "POST /", ("x-test", "1"), form);
    exchange(router, &request.replace("application/json", FORM)).await
}

/// Sends an operation with the temporary key in a response of STS.
async fn send(router: &RouterService, assumed: &str, operation: &str, body: &Value) -> String {
    let text = |name: &str| {
        let (_, rest) = assumed.split_once(&format!("<{name}>")).expect(assumed);
        rest.split('<').next().unwrap()
    };
    let signer = Signer {
        id: text("AccessKeyId"),
        secret: text("SecretAccessKey"),
        token: Some(text("SessionToken")),
        region: "local",
    };
    let body = body.to_string();
    let mut headers = http::HeaderMap::new();
    for (name, value) in [
        ("host", "localhost"),
        ("content-type", "application/json"),
        ("content-length", &*body.len().to_string()),
        ("x-amz-target", &*format!("DynamoDB_20120810.{operation}")),
    ] {
        headers.insert(name, value.parse().unwrap());
    }
    let now = now_millis() / 1000;
    signer
        .sign_post("/", &mut headers, body.as_bytes(), now)
        .unwrap();
    let mut request = "POST / HTTP/1.1\r\n".to_owned();
    for (name, value) in &headers {
        write!(request, "{name}: {}\r\n", value.to_str().unwrap()).unwrap();
    }
    exchange(router, &format!("{request}\r\n{body}")).await
}

#[tokio::test]
async fn a_temporary_key_has_its_roles_rights_until_the_role_is_removed() {
    let files = |role: &str| files(role, "rights = 'read'");
    let table = json!({"TableName": "existing"});
    let keyring = Arc::new(Keyring::load(&files("reader")).unwrap());
    let (_cluster, router) =
        start_with(|options| options.access.keyring = Some(Arc::clone(&keyring))).await;
    let assumed = call(&router, "shop", ASSUME).await;
    for (role, operation, expected) in [
        ("reader", "DescribeTable", "200 OK"),
        ("reader", "DeleteTable", "AccessDeniedException"),
        ("other", "DescribeTable", "UnrecognizedClientException"),
    ] {
        keyring.reload_files(files(role));
        let response = send(&router, &assumed, operation, &table).await;
        assert!(response.contains(expected), "{response}");
    }

    for (key, form, expected) in [
        ("shop", "Action=GetCallerIdentity", ":user/shop</Arn>"),
        ("shop", ASSUME, "<Code>AccessDenied</Code>"),
        ("nobody", ASSUME, "<Code>InvalidClientTokenId</Code>"),
        ("shop", "Action=GetSessionToken", "for another service"),
    ] {
        let response = call(&router, key, form).await;
        assert!(response.contains(expected), "{response}");
    }
    for method in ["GET", "POST"] {
        let query = "Action=AssumeRoleWithWebIdentity&RoleArn=short";
        let response = exchange(&router, &format!("{method} /?{query} HTTP/1.1\r\n\r\n")).await;
        assert!(response.contains("a length from 20 to 2048"), "{response}");
    }
    let head = format!("POST / HTTP/1.1\r\ncontent-type: {FORM}\r\ncontent-length: 65537\r\n\r\n");
    let response = exchange(&router, &head).await;
    assert!(response.contains("longer than 65536 bytes"), "{response}");
}

/// The response of STS with a temporary key of the role `app`, for this tenant.
async fn key_of(router: &RouterService, tenant: &str) -> String {
    let form = format!(
        "{}&Tags.member.1.Key=tenant&Tags.member.1.Value={tenant}",
        ASSUME.replace("reader", "app")
    );
    call(router, "shop", &form).await
}

#[tokio::test]
async fn a_throttled_tenant_costs_its_role_nothing_and_only_operators_see_it() {
    let fields = "rights = 'write'\nwrite_units = 500\n\
                  tenant_tag = 'tenant'\ntenant_write_units = 1";
    let keyring = Arc::new(Keyring::load(&files("app", fields)).unwrap());
    let (_cluster, router) = start_with(|options| {
        options.access.keyring = Some(keyring);
        options.access.demands = Demands::KeysAndTls;
    })
    .await;
    let put = |bytes: usize| {
        let item = json!({"key": {"B": "YQ=="}, "v": {"S": "x".repeat(bytes)}});
        json!({"TableName": "existing", "Item": item})
    };
    // This costs 381 units: minutes of a tenant's, and most of what the role has.
    let large = put(390_000);
    // The first tenant has the name of an access key.
    for (tenant, request, expected) in [
        ("shop", &large, "200 OK"),
        ("shop", &large, "used up its tenant_write_units"),
        ("shop", &large, "used up its tenant_write_units"),
        ("other", &put(1), "200 OK"),
    ] {
        let assumed = key_of(&router, tenant).await;
        let response = send(&router, &assumed, "PutItem", request).await;
        assert!(response.contains(expected), "{tenant}: {response}");
    }
    assert_eq!(units_by_key(&router), ["(other) 0 0", "role/app 0 382"]);

    // `top` shows only the last seconds. Refused requests count too.
    let assumed = key_of(&router, "shop").await;
    let operator = client(&router, "operator");
    eventually("top names the tenant", async || {
        send(&router, &assumed, "PutItem", &put(1)).await;
        let hidden = client(&router, "shop").top(0).await.unwrap().tenants;
        assert!(hidden.is_empty(), "{hidden:?}");
        let rows = operator.top(0).await.unwrap().tenants;
        rows.iter()
            .any(|it| it.role == "app" && it.name == "shop" && it.failures_per_second > 0.0)
    })
    .await;
}
