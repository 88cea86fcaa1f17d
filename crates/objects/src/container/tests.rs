//! The servers are mocks on loopback. Other addresses are only parsed.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::sync::mpsc;
use std::time::UNIX_EPOCH;

use super::*;

/// Gives each answer to one request. Returns its address, and the heads of the requests.
fn serve(answers: Vec<String>) -> (String, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    let (sender, heads) = mpsc::channel();
    std::thread::spawn(move || {
        for answer in answers {
            let (mut socket, _) = listener.accept().unwrap();
            let lines = BufReader::new(&socket).lines().map(Result::unwrap);
            let head: Vec<_> = lines.take_while(|it| !it.is_empty()).collect();
            let _ = sender.send(head.join("\n"));
            let _ = write!(socket, "HTTP/1.0 {answer}");
        }
    });
    (address, heads)
}

fn keys(id: &str, expiry: &str) -> String {
    let keys = serde_json::json!({
        "AccessKeyId": id, "SecretAccessKey": "hush", "Token": "session", "Expiration": expiry,
    });
    format!("200 OK\r\n\r\n{keys}")
}

fn container(address: &str, token: Option<&str>) -> Result<Container, OpenError> {
    let variables = token.map(|it| (TOKEN.to_owned(), it.to_owned()));
    Container::new(address, &variables.into_iter().collect())
}

fn minute(number: u64) -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(60 * number)
}

#[test]
fn without_tls_only_loopback_and_the_agents_are_allowed() {
    for (address, is_allowed) in [
        ("http://localhost:1338/latest/keys", true),
        ("http://127.0.0.2/", true),
        ("http://[::1]:1/", true),
        ("https://agent.example/", true),
        ("http://agent.example/", false),
        ("http://localhost.example/", false),
        ("http://localhost@agent.example/", false),
        ("http://192.0.2.1/", false),
        ("localhost:1338", false),
    ] {
        assert_eq!(allowed(address).is_some(), is_allowed, "{address}");
    }
}

#[test]
fn the_token_is_one_line_and_is_never_shown() {
    let address = "http://127.0.0.1:0";
    let refusal = container(address, Some("hush\r\nx: y")).unwrap_err().0;
    assert!(
        refusal.contains(TOKEN) && !refusal.contains("hush"),
        "{refusal}"
    );
    assert!(!format!("{:?}", container(address, Some("hush")).unwrap()).contains("hush"));
}

#[tokio::test]
async fn keys_are_renewed_halfway_and_serve_while_that_fails() {
    let failure = || "500 No\r\n\r\n".to_owned();
    let (address, heads) = serve(vec![
        keys("old", "1970-01-01T01:00:00Z"),
        failure(),
        keys("new", "1970-01-01T02:00:00Z"),
        failure(),
    ]);
    let container = container(&address, None).unwrap();
    for (now, requests, expected) in [
        (0, 1, Some("old")),
        (29, 0, Some("old")),
        (30, 1, Some("old")),
        (44, 0, Some("old")),
        (45, 1, Some("new")),
        (120, 1, None),
    ] {
        let keys = container.keys(minute(now)).await.ok();
        assert_eq!(keys.as_ref().map(|it| &*it.key_id), expected, "{now}");
        assert_eq!(heads.try_iter().count(), requests, "{now}");
    }
}

#[tokio::test]
async fn a_bad_answer_is_explained_and_not_quoted_or_followed() {
    let later = "1970-01-01T01:00:00Z";
    for (answer, said) in [
        ("401 No\r\n\r\nbad token hush".to_owned(), "HTTP 401"),
        (
            "307 Moved\r\nlocation: /hush\r\n\r\n".to_owned(),
            "HTTP 307",
        ),
        ("200 OK\r\n\r\n\"hush\"".to_owned(), "no valid JSON"),
        (keys("two\nlines", later), "no valid JSON"),
        (keys(&"x".repeat(2 << 20), later), "no valid JSON"),
        (keys("id", "1970-01-01T00:00:00Z"), "expired"),
        (String::new(), "can't be reached"),
    ] {
        let (address, _heads) = serve(vec![answer]);
        let container = container(&format!("{address}/hush"), Some("hush")).unwrap();
        let why = container.keys(minute(1)).await.unwrap_err().to_string();
        assert!(why.contains(said) && !why.contains("hush"), "{why}");
    }
}

#[tokio::test]
async fn a_bucket_signs_with_the_keys_and_never_sees_the_token() {
    let given = keys("given", "2100-01-01T00:00:00Z");
    let (agent, asked) = serve(vec!["401 No\r\n\r\n".to_owned(), given]);
    let missing = "404 No\r\n\r\n<Code>NoSuchKey</Code>".to_owned();
    let (bucket, signed) = serve(vec![missing]);
    let variables = [
        ("AWS_EC2_METADATA_DISABLED", "true"),
        ("AWS_ENDPOINT_URL", &bucket),
        (ADDRESS, &agent),
        (TOKEN, "hush"),
    ];
    let store = crate::open_with("s3://b", variables.map(|(a, b)| (a.into(), b.into()))).unwrap();
    let failure = store.get("file", 0..1).await.unwrap_err().to_string();
    assert!(failure.contains("the container gives none"), "{failure}");
    assert_eq!(store.get("file", 0..1).await.unwrap(), None);
    assert!(asked.recv().unwrap().contains("authorization: hush"));
    let signed = signed.recv().unwrap();
    assert!(
        signed.contains("Credential=given/") && !signed.contains("hush"),
        "{signed}"
    );
}
