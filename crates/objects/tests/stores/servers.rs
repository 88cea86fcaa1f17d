//! Servers that differ from Garage, as scripts of requests and answers.

use std::sync::Arc;

use backup::{BucketEncryption, Refusal, Store};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

/// Each step has a text that the request's head must contain, in lower case, and the answer.
async fn scripted(steps: Vec<(&'static str, u16, String)>) -> Arc<dyn Store> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://localhost:{}", listener.local_addr().unwrap().port());
    tokio::spawn(async move {
        for (expected, status, body) in steps {
            let mut socket = BufReader::new(listener.accept().await.unwrap().0);
            let mut head = String::new();
            while socket.read_line(&mut head).await.unwrap() > 2 {}
            head.make_ascii_lowercase();
            assert!(head.contains(expected), "{head}");
            let length = head
                .lines()
                .find_map(|it| it.strip_prefix("content-length: "));
            let mut content = vec![0; length.map_or(0, |it| it.parse().unwrap())];
            socket.read_exact(&mut content).await.unwrap();
            let headers = format!(
                "etag: 1\r\nconnection: close\r\ncontent-length: {}",
                body.len()
            );
            let answer = format!("HTTP/1.1 {status} X\r\n{headers}\r\n\r\n{body}");
            socket.write_all(answer.as_bytes()).await.unwrap();
        }
    });
    super::open("s3://b/p", ("AWS_ENDPOINT_URL", &endpoint)).unwrap()
}

#[tokio::test]
async fn a_server_may_demand_checksums_and_lack_ranges_and_bulk_deletes() {
    let store = scripted(vec![
        (
            "put /b/p/a",
            400,
            "<Message>needs Content-MD5</Message>".into(),
        ),
        ("x-amz-checksum-sha256", 200, String::new()),
        ("get /b/p/a", 200, "x".into()),
        ("post /b?delete", 405, String::new()),
        ("delete /b/p/a", 204, String::new()),
        ("x-amz-checksum-sha256", 200, String::new()),
        ("get /b/p/a", 200, "x".into()),
        ("delete /b/p/a", 204, String::new()),
    ])
    .await;
    for _ in 0..2 {
        store.put("a", "x".into()).await.unwrap();
        assert_eq!(store.get("a", 0..99).await.unwrap().unwrap(), "x");
        store.delete(&["a".to_owned()]).await.unwrap();
    }
}

#[tokio::test]
async fn a_list_sends_its_prefix_follows_pages_and_knows_refusals() {
    let page = |key: &str, token: &str| {
        format!(
            "<ListBucketResult><Contents><Key>p/{key}</Key><Size>1</Size>\
             <LastModified>2026-01-01T00:00:00Z</LastModified></Contents>\
             <NextContinuationToken>{token}</NextContinuationToken></ListBucketResult>"
        )
    };
    let store = scripted(vec![
        ("prefix=p%2fin%2f ", 200, page("in/", "more")),
        ("continuation-token=more", 200, page("in/a", "")),
        ("prefix=p%2fin ", 200, page("in//a", "")),
        ("get", 403, "<Code>AccessDenied</Code>".into()),
        ("get", 404, "<Code>NoSuchBucket</Code>".into()),
    ])
    .await;
    let files = store.list("in", "").await.unwrap();
    assert!(files.iter().map(|it| &it.path).eq(["in/a"]));
    for kind in [
        Refusal::InvalidFile,
        Refusal::AccessDenied,
        Refusal::NoSuchBucket,
    ] {
        let error = store.find("in", None).await.unwrap_err();
        assert_eq!(store.refusal(&error), Some(kind), "{error}");
    }
}

#[tokio::test]
async fn an_encrypting_bucket_sends_the_algorithm_and_the_key() {
    let with_key = BucketEncryption::Kms(Some("alias/lake".to_owned()));
    for (encryption, header) in [
        (
            &BucketEncryption::Aes256,
            "x-amz-server-side-encryption: aes256\r",
        ),
        (
            &BucketEncryption::Kms(None),
            "x-amz-server-side-encryption: aws:kms\r",
        ),
        // The list of the signed headers ends without that of a key.
        (
            &BucketEncryption::Kms(None),
            ";x-amz-server-side-encryption,",
        ),
        (&with_key, "x-amz-server-side-encryption: aws:kms\r"),
        (
            &with_key,
            "x-amz-server-side-encryption-aws-kms-key-id: alias/lake\r",
        ),
    ] {
        let store = scripted(vec![(header, 200, String::new())]).await;
        let store = store.encrypting(encryption).unwrap();
        store.put("a", "x".into()).await.unwrap();
    }
}
