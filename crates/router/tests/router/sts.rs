//! STS's calls on DynamoDB's port, and requests with their temporary keys.

use std::fmt::Write as _;
use std::sync::Arc;

use dynamodb::access::KeyFiles;
use dynamodb::signature::Signer;
use router::{Keyring, RouterService};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::rights::{signed_request, start_with};
use crate::support::now_millis;

const FORM: &str = "application/x-www-form-urlencoded";
const ASSUME: &str =
    "Action=AssumeRole&RoleArn=arn:aws:iam::000000000000:role/reader&RoleSessionName=job";

fn files(role: &str) -> KeyFiles {
    let text = format!(
        "token_secret = '0123456789abcdef0123456789abcdef'\n\
         [[key]]\nid = 'shop'\nrights = 'admin'\nsecret = 'secret'\n\
         [[role]]\nname = '{role}'\nrights = 'read'\ntrust = 'trust.json'\n"
    );
    let trust = r#"{"Version": "2012-10-17", "Statement": {"Effect": "Allow",
        "Action": "sts:AssumeRole", "Principal": {"AWS": "arn:aws:iam::000000000000:user/shop"}}}"#;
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

/// Sends an operation on the table `existing` with the temporary key in a response of STS.
async fn send(router: &RouterService, assumed: &str, operation: &str) -> String {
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
    let (body, mut headers) = (r#"{"TableName": "existing"}"#, http::HeaderMap::new());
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
        let response = send(&router, &assumed, operation).await;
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
