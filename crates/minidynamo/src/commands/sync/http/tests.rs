//! Each test plays the servers, on loopback.

use dynamodb::access::AccessKeys;
use dynamodb::signature::{SignedRequest, Verifier};
use environment::{Incoming, Network, Socket, Tcp};
use futures::{FutureExt as _, StreamExt as _};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::*;
use crate::commands::sync::side::Variables;

const AWS: &str = "aws:eu-west-1";
const KEYS: &str =
    "AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=a-long-secret-of-ours AWS_SESSION_TOKEN=hush";
const OK: &str = "200 OK\r\nx-amz-crc32: 2745614147\r\n\r\n{}";

struct Mock {
    incoming: Incoming,
    url: String,
}

struct Request {
    path: String,
    headers: HeaderMap,
    body: Vec<u8>,
}

impl Mock {
    async fn on(network: &dyn Network) -> Self {
        let incoming = network.listen(([127, 0, 0, 1], 0).into()).await.unwrap();
        let url = format!("http://{}", incoming.local_addr().unwrap());
        Self { incoming, url }
    }

    fn as_aws(&self, variables: &str) -> Http {
        open(
            AWS,
            &format!("MINIDYNAMO_AWS_ENDPOINT={} {variables}", self.url),
        )
    }

    async fn receive(&mut self) -> (Socket, Request) {
        let mut socket = self.incoming.next().await.unwrap().unwrap();
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            head.push(socket.read_u8().await.unwrap().into());
        }
        let fields = head.lines().filter_map(|line| line.split_once(": "));
        let headers: HeaderMap = fields
            .map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()))
            .collect();
        let length = headers
            .get("content-length")
            .map_or(0, |it| it.to_str().unwrap().parse().unwrap());
        let mut body = vec![0; length];
        socket.read_exact(&mut body).await.unwrap();
        let path = head.split(' ').nth(1).unwrap().to_owned();
        (
            socket,
            Request {
                path,
                headers,
                body,
            },
        )
    }

    async fn answer(&mut self, text: &str) -> Request {
        let (mut socket, request) = self.receive().await;
        socket
            .write_all(format!("HTTP/1.0 {text}").as_bytes())
            .await
            .unwrap();
        socket.shutdown().await.unwrap();
        request
    }

    async fn exchange(
        &mut self,
        http: &Http,
        operation: &'static str,
        answer: &str,
    ) -> (Result<Bytes, Fault>, Request) {
        http.prepare().await.unwrap();
        tokio::join!(
            http.call(operation, r#"{"a":"ä"}"#.into()),
            self.answer(answer)
        )
    }

    fn is_idle(&mut self) -> bool {
        self.incoming.next().now_or_never().is_none()
    }
}

fn open(address: &str, variables: &str) -> Http {
    Http::open(&Variables::of(variables).source(address)).unwrap()
}

fn error(status: u16, name: &str) -> String {
    format!("{status} No\r\n\r\n{{\"__type\":\"a.b#{name}\",\"Message\":\"token hush\"}}")
}

/// A throwaway CA, and a network whose certificate it has signed.
fn secured() -> (tempfile::NamedTempFile, tls::Secured) {
    let authority = tls::Authority::generate().unwrap();
    let ca = authority.certificate(0..1 << 32).unwrap();
    let tls::Issued { cert, key } = authority
        .issue(&["127.0.0.1", tls::MEMBER].map(str::to_owned), 0..1 << 32)
        .unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, &ca).unwrap();
    let files = tls::Files {
        ca,
        cert,
        key,
        public: None,
    };
    let certificates = Arc::new(tls::Certificates::new(files, 1 << 30).unwrap());
    (
        file,
        tls::Secured::new(Arc::new(Tcp), certificates, tls::Admits::Clients, false),
    )
}

#[tokio::test]
async fn requests_are_signed_and_streams_have_their_own_address() {
    let mut mock = Mock::on(&Tcp).await;
    let http = mock.as_aws(&format!(
        "{KEYS} MINIDYNAMO_AWS_STREAMS_ENDPOINT={}/a%20b",
        mock.url
    ));
    let keys = "[[key]]\nid = 'id'\nrights = 'read'\nsecret = 'a-long-secret-of-ours'";
    let verifier = Verifier::new(Arc::new(AccessKeys::parse(keys).unwrap()));
    for (operation, path, target) in [
        ("Scan", "/", "DynamoDB_20120810.Scan"),
        (
            "GetRecords",
            "/a%20b",
            "DynamoDBStreams_20120810.GetRecords",
        ),
    ] {
        let (result, request) = mock.exchange(&http, operation, OK).await;
        let (headers, body) = (&request.headers, &request.body);
        assert_eq!(result.unwrap(), "{}");
        assert_eq!(request.path, path);
        assert_eq!(headers["x-amz-target"], target);
        let scope = "/eu-west-1/dynamodb/aws4_request, \
                     SignedHeaders=content-type;host;x-amz-date;x-amz-security-token;x-amz-target,";
        assert!(headers["authorization"].to_str().unwrap().contains(scope));
        let signed = SignedRequest {
            method: "POST",
            path,
            query: "",
            headers,
            body,
        };
        verifier
            .verify(&signed, UNIX_EPOCH.elapsed().unwrap().as_secs())
            .unwrap();
    }
}

#[tokio::test]
async fn a_write_is_sent_once_and_its_fault_says_whether_it_may_have_an_effect() {
    let mut mock = Mock::on(&Tcp).await;
    let http = mock.as_aws(KEYS);
    for (answer, expected) in [
        ("", "Unknown"),
        ("200 OK\r\ncontent-length: 9\r\n\r\n{}", "Unknown"),
        ("200 OK\r\nx-amz-crc32: 1\r\n\r\n{}", "Unknown"),
        ("200 OK\r\n\r\n<html>hush", "Unknown"),
        ("307 Moved\r\nlocation: /other\r\n\r\n", "Unknown"),
        ("504 Late\r\n\r\nhush", "Unknown"),
        ("429 Slow\r\n\r\n", "Throttled"),
        (&error(500, "InternalServerError"), "Unknown"),
        (&error(408, "RequestTimeoutException"), "Unknown"),
        (
            &error(400, "ProvisionedThroughputExceededException"),
            "Throttled",
        ),
        (&error(400, "InvalidSignatureException"), "Denied"),
        (&error(400, "AccessDeniedException"), "Denied"),
        (&error(400, "ExpiredTokenException"), "Denied"),
        (
            &error(400, "ValidationException"),
            "Refused { exception: \"ValidationException\"",
        ),
    ] {
        let (result, _) = mock.exchange(&http, "BatchWriteItem", answer).await;
        let fault = format!("{:?}", result.unwrap_err());
        assert!(
            fault.starts_with(expected) && !fault.contains("hush"),
            "{answer}: {fault}"
        );
        assert!(mock.is_idle(), "{answer}");
    }
    for (operation, may_be_empty) in [("TagResource", true), ("BatchWriteItem", false)] {
        let (result, _) = mock.exchange(&http, operation, "200 OK\r\n\r\n").await;
        assert_eq!(result.is_ok(), may_be_empty);
    }
}

#[tokio::test]
async fn the_next_address_serves_if_one_is_down_or_hangs() {
    let down = tokio::net::TcpSocket::new_v4().unwrap();
    down.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let (mut hanging, mut working) = (Mock::on(&Tcp).await, Mock::on(&Tcp).await);
    let addresses = format!(
        "http://{},{},{}",
        down.local_addr().unwrap(),
        hanging.url,
        working.url
    );
    let http = open(&addresses, KEYS);
    tokio::select! {
        result = http.call("Scan", "{}".into()) => panic!("{result:?}"),
        _ = hanging.receive() => {}
    }
    for _ in 0..2 {
        let (result, request) = working.exchange(&http, "Scan", OK).await;
        assert!(result.is_ok() && !request.headers.contains_key("x-amz-security-token"));
    }
    // A write returns to its caller, who checks the lease again.
    let http = open(&addresses, "");
    for said in ["renewed", "refused"] {
        let result = http.call("BatchWriteItem", "{}".into()).await;
        assert!(
            matches!(&result, Err(Fault::Unsent(it)) if it.contains(said)),
            "{result:?}"
        );
        http.prepare().await.unwrap();
    }
}

#[tokio::test]
async fn a_side_trusts_only_its_own_ca() {
    let ((right, network), (wrong, _)) = (secured(), secured());
    let mut mock = Mock::on(&network).await;
    let url = mock.url.replace("http", "https");
    let (right, wrong) = (right.path().display(), wrong.path().display());
    let http = open(&url, &format!("MINIDYNAMO_FROM_CA_FILE={right}"));
    mock.exchange(&http, "Scan", OK).await.0.unwrap();
    tokio::spawn(mock.incoming.for_each(async |socket| {
        if let Ok(mut socket) = socket {
            let _ = socket.read_u8().await;
        }
    }));
    let http = open(
        &url,
        &format!("MINIDYNAMO_FROM_CA_FILE={wrong} MINIDYNAMO_TO_CA_FILE={right}"),
    );
    let result = http.call("Scan", "{}".into()).await;
    assert!(
        matches!(&result, Err(Fault::Unsecured(it)) if it.contains("--from-ca-file")),
        "{result:?}"
    );
}

fn role(token: &str) -> String {
    let keys = serde_json::json!({
        "AccessKeyId": "id", "SecretAccessKey": "s", "Token": token, "Expiration": "2100-01-01T00:00:00Z",
    });
    format!("200 OK\r\n\r\n{keys}")
}

#[tokio::test]
async fn the_role_of_an_instance_is_asked_only_if_allowed_and_again_after_its_keys_expired() {
    let (mut mock, mut metadata) = (Mock::on(&Tcp).await, Mock::on(&Tcp).await);
    let forbidden = format!("AWS_EC2_METADATA_SERVICE_ENDPOINT={}/", metadata.url);
    let allowed = format!("{forbidden} AWS_EC2_METADATA_DISABLED=false");
    assert!(matches!(
        mock.as_aws(&forbidden).prepare().await,
        Err(Fault::Unsecured(_))
    ));
    open(&mock.url, &allowed).prepare().await.unwrap();
    assert!(metadata.is_idle());

    tokio::spawn(async move {
        for token in ["first", "second"] {
            assert_eq!(
                metadata.answer("200 OK\r\n\r\nsession").await.path,
                "/latest/api/token"
            );
            metadata.answer("200 OK\r\n\r\nname").await;
            metadata.answer(&role(token)).await;
        }
    });
    let http = mock.as_aws(&allowed);
    let (result, request) = mock
        .exchange(&http, "Scan", &error(400, "ExpiredTokenException"))
        .await;
    assert!(matches!(result, Err(Fault::Unsent(_))), "{result:?}");
    assert_eq!(request.headers["x-amz-security-token"], "first");
    let (_, request) = mock.exchange(&http, "Scan", OK).await;
    assert_eq!(request.headers["x-amz-security-token"], "second");
}

#[tokio::test]
async fn a_container_and_a_web_identity_get_keys_for_their_token() {
    let (ca, network) = secured();
    let mut mock = Mock::on(&network).await;
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "hush").unwrap();
    let (url, file) = (mock.url.replace("http", "https"), file.path().display());
    let common = format!(
        "AWS_CA_BUNDLE={} AWS_EC2_METADATA_SERVICE_ENDPOINT={url}",
        ca.path().display()
    );
    let assumed = "200 OK\r\n\r\n<R><AssumeRoleWithWebIdentityResult><Credentials>\
                   <AccessKeyId>id</AccessKeyId><SecretAccessKey>s</SecretAccessKey>\
                   <SessionToken>given</SessionToken><Expiration>2100-01-01T00:00:00Z</Expiration>\
                   </Credentials></AssumeRoleWithWebIdentityResult></R>";
    for (variables, answer) in [
        (
            format!("AWS_ENDPOINT_URL_STS={url} AWS_ROLE_ARN=r AWS_WEB_IDENTITY_TOKEN_FILE={file}"),
            assumed,
        ),
        (
            format!(
                "AWS_CONTAINER_CREDENTIALS_FULL_URI={url} AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE={file}"
            ),
            &role("given"),
        ),
        (
            format!(
                "AWS_CONTAINER_CREDENTIALS_FULL_URI={url} AWS_CONTAINER_AUTHORIZATION_TOKEN=hush"
            ),
            &role("given"),
        ),
    ] {
        let http = mock.as_aws(&format!("{common} {variables}"));
        let (refused, _) =
            tokio::join!(http.prepare(), mock.answer("403 No\r\n\r\nbad token hush"));
        let said = refused.unwrap_err().to_string();
        assert!(said.contains("403") && !said.contains("hush"), "{said}");
        let (keys, request) = tokio::join!(http.keyring.get(), mock.answer(answer));
        assert!(format!("{} {:?}", request.path, request.headers).contains("hush"));
        assert_eq!(keys.unwrap().token.as_deref(), Some("given"));
    }
}
