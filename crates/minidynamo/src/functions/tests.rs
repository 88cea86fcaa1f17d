//! Functions that misbehave. Each test plays the function's side of a connection.

use std::sync::Arc;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

use super::*;

struct Server {
    listener: TcpListener,
    functions: Arc<HttpFunctions>,
    header: tempfile::NamedTempFile,
}

impl Server {
    async fn start() -> Self {
        Self::with(|address| Target::new(&format!("http://{address}/?code=hush"), None, None)).await
    }

    async fn with(target: impl FnOnce(String) -> Result<Target, String>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let header = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&header, "Authorization: Bearer hush\r\n").unwrap();
        let mut target = target(listener.local_addr().unwrap().to_string()).unwrap();
        target.header_file = Some(header.path().to_owned());
        let named = [("ship".to_owned(), target)].into();
        let functions = Arc::new(HttpFunctions {
            named,
            endpoint: None,
        });
        Self {
            listener,
            functions,
            header,
        }
    }

    fn invoke(&self) -> JoinHandle<Outcome> {
        let functions = Arc::clone(&self.functions);
        tokio::spawn(async move { functions.invoke("ship", "{}".into(), false).await })
    }

    /// Accepts a connection, reads a request, and sends this text.
    async fn answer(&self, text: &str) -> TcpStream {
        let (mut stream, _) = self.listener.accept().await.unwrap();
        assert!(
            request(&mut stream)
                .await
                .contains("authorization: Bearer hush\r\n")
        );
        stream.write_all(text.as_bytes()).await.unwrap();
        stream
    }
}

async fn request(stream: &mut TcpStream) -> String {
    let mut text = String::new();
    while !text.ends_with("\r\n\r\n{}") {
        text.push(stream.read_u8().await.unwrap().into());
    }
    text
}

const OK: &str = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";

#[tokio::test]
async fn bad_answers_fail_the_call_and_show_no_secret() {
    for (answer, said, is_reached) in [
        (
            "HTTP/1.0 307 Moved\r\nlocation: /other\r\n\r\n",
            "307",
            false,
        ),
        ("HTTP/1.0 401 No\r\n\r\nbad token hush", "401", false),
        (
            "HTTP/1.0 200 OK\r\nx-amz-function-error: hush\r\n\r\n",
            "failed",
            true,
        ),
        (
            "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n{}",
            "no valid",
            true,
        ),
        ("\x1b[2J\r\n\r\n", "no valid", true),
        ("", "no valid", true),
    ] {
        let server = Server::start().await;
        let call = server.invoke();
        drop(server.answer(answer).await);
        let outcome = call.await.unwrap();
        assert!(outcome.problem().unwrap().contains(said), "{outcome:?}");
        assert_eq!(
            matches!(outcome, Outcome::Failed(_)),
            is_reached,
            "{answer:?}"
        );
        assert!(!format!("{outcome:?}").contains("hush"), "{outcome:?}");
    }
}

#[tokio::test]
async fn only_an_empty_answer_of_the_type_json_from_sam_is_a_failure() {
    for (may_be_sam, status, kind, body, is_failure) in [
        (true, 200, "application/json", "", true),
        (true, 200, "application/json", "null", false),
        (true, 200, "text/html; charset=utf-8", "", false),
        (true, 204, "application/json", "", false),
        (false, 200, "application/json", "", false),
    ] {
        let server = Server::with(|address| {
            let target = Target::new(&format!("http://{address}"), None, None)?;
            Ok(Target {
                may_be_sam,
                ..target
            })
        });
        let server = server.await;
        let call = server.invoke();
        let answer = format!("HTTP/1.0 {status} OK\r\ncontent-type: {kind}\r\n\r\n{body}");
        drop(server.answer(&answer).await);
        let expected = if is_failure {
            Outcome::failed(EMPTY_JSON)
        } else {
            Outcome::Success
        };
        assert_eq!(call.await.unwrap(), expected, "{answer}");
    }
}

#[tokio::test]
async fn an_endless_answer_is_cut_off() {
    let server = Server::start().await;
    let call = server.invoke();
    let mut stream = server.answer("HTTP/1.0 200 OK\r\n\r\n").await;
    let mut blanks = tokio::io::repeat(b' ').take(20 * MAX_ANSWER_BYTES as u64);
    tokio::io::copy(&mut blanks, &mut stream).await.unwrap_err();
    assert!(matches!(call.await.unwrap(), Outcome::Failed(_)));
}

#[tokio::test]
async fn a_call_that_hangs_blocks_no_other_and_ends_with_its_connection() {
    let server = Server::start().await;
    let hanging = server.invoke();
    let mut silent = server.answer("").await;
    let other = server.invoke();
    drop(server.answer(OK).await);
    assert!(matches!(other.await.unwrap(), Outcome::Success));
    // The router does this at the time-out.
    hanging.abort();
    silent.read_u8().await.unwrap_err();
}

#[tokio::test]
async fn without_a_handshake_or_the_secret_the_function_is_not_reached() {
    let ca = tempfile::NamedTempFile::new().unwrap();
    let authority = tls::Authority::generate().unwrap();
    std::fs::write(&ca, authority.certificate(0..1 << 32).unwrap()).unwrap();
    let timeout = Some(Duration::from_millis(20));
    let target =
        |address| Target::new(&format!("https://{address}/hush"), timeout, Some(ca.path()));
    let server = Server::with(target).await;
    for (header, reason) in [("Key: hush", "can't connect"), ("hush", "one line")] {
        std::fs::write(&server.header, header).unwrap();
        let outcome = server.invoke().await.unwrap();
        assert!(
            matches!(&outcome, Outcome::NotReached(it) if it.contains(reason) && !it.contains("hush")),
            "{outcome:?}"
        );
    }
}
