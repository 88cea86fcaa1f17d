use http::HeaderValue;
use proptest::prelude::*;

use super::*;

const SECRET: &str = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY";
/// 2015-08-30 12:36:00, when all requests here were signed.
const SIGNED_AT: u64 = 1_440_938_160;

/// A request for the table tests.
#[derive(Clone)]
struct Request {
    method: &'static str,
    uri: String,
    headers: HeaderMap,
    body: String,
}

impl Request {
    fn new(method: &'static str, uri: &str, headers: &[(&str, &str)], body: &str) -> Self {
        let headers = headers.iter().map(|(name, value)| {
            let name: HeaderName = name.parse().unwrap();
            (name, HeaderValue::from_bytes(value.as_bytes()).unwrap())
        });
        Self {
            method,
            uri: uri.to_owned(),
            headers: headers.collect(),
            body: body.to_owned(),
        }
    }

    /// Like `new`, with the headers that botocore sends.
    fn signed(operation: &str, authorization: &str, body: &str) -> Self {
        let target = format!("DynamoDB_20120810.{operation}");
        let headers = [
            ("host", "localhost:8000"),
            ("x-amz-target", &*target),
            ("content-type", "application/x-amz-json-1.0"),
            ("user-agent", "Boto3"),
            ("x-amz-date", "20150830T123600Z"),
            ("authorization", authorization),
        ];
        Self::new("POST", "/", &headers, body)
    }

    fn with(mut self, name: &'static str, value: &str) -> Self {
        self.headers.insert(name, value.parse().unwrap());
        self
    }

    fn without(mut self, name: &str) -> Self {
        self.headers.remove(name);
        self
    }

    fn parts(&self) -> SignedRequest<'_> {
        let (path, query) = self.uri.split_once('?').unwrap_or((&self.uri, ""));
        SignedRequest {
            method: self.method,
            path,
            query,
            headers: &self.headers,
            body: self.body.as_bytes(),
        }
    }

    fn verify_at(&self, now_seconds: u64) -> Result<(), Error> {
        verifier(SECRET)
            .verify(&self.parts(), now_seconds)
            .map(|_| ())
    }
}

fn verifier(secret: &str) -> Verifier {
    let keys = format!("[[key]]\nid = 'AKIDEXAMPLE'\nsecret = '{secret}'\nrights = 'read'");
    Verifier::new(Arc::new(AccessKeys::parse(&keys).unwrap()))
}

#[test]
fn a_long_credential_works_but_is_not_cached() {
    for (length, cached) in [(20, 1), (MAX_CACHED_CREDENTIAL_BYTES, 0)] {
        let region = "a".repeat(length);
        let signer = Signer {
            id: "AKIDEXAMPLE",
            secret: SECRET,
            token: None,
            region: &region,
        };
        let mut request = Request::new("POST", "/", &[("host", "localhost")], "");
        let headers = &mut request.headers;
        signer.sign_post("/", headers, b"", SIGNED_AT).unwrap();
        let verifier = verifier(SECRET);
        verifier.verify(&request.parts(), SIGNED_AT).unwrap();
        assert_eq!(verifier.signing_keys.len(), cached);
    }
}

/// Signed by botocore.
fn put_item() -> Request {
    Request::signed(
        "PutItem",
        "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20150830/us-east-1/dynamodb/aws4_request, \
         SignedHeaders=content-type;host;x-amz-date;x-amz-target, \
         Signature=57c6f60f661ddfff09e3951e5f7626b04755033cb86fc66b24f40ed61dc7b9c4",
        r#"{"TableName":"users","Item":{"id":{"S":"ü"}}}"#,
    )
}

/// Signed by botocore, with a session token.
fn presigned() -> Request {
    let uri = "/?X-Amz-Algorithm=AWS4-HMAC-SHA256\
               &X-Amz-Credential=AKIDEXAMPLE%2F20150830%2Fus-east-1%2Fdynamodb%2Faws4_request\
               &X-Amz-Date=20150830T123600Z&X-Amz-Expires=900\
               &X-Amz-SignedHeaders=content-type%3Bhost%3Bx-amz-target\
               &X-Amz-Security-Token=to%2Fken%3D&X-Amz-Signature=\
               20f707213632ac27a64482a5d1f4a412f5e77c82c871fd460219944533790d1e";
    let mut request = Request::signed("ListTables", "", "{}");
    request.uri = uri.to_owned();
    request.without("authorization").without("x-amz-date")
}

/// Signed by botocore. It holds for any body.
fn presigned_without_body() -> Request {
    let uri = "/?X-Amz-Algorithm=AWS4-HMAC-SHA256\
               &X-Amz-Credential=AKIDEXAMPLE%2F20150830%2Fus-east-1%2Fdynamodb%2Faws4_request\
               &X-Amz-Date=20150830T123600Z&X-Amz-Expires=90&X-Amz-SignedHeaders=host\
               &X-Amz-Signature=948cb844caf1388691e913307ff6300f577d4c4bfa690ca6c0eebc83f847db41";
    Request::new("POST", uri, &[("host", "localhost:8000")], "any")
}

/// AWS's published examples. They are for another service, so `verify` itself refuses them.
#[test]
fn published_examples() {
    let check = |request: Request, signature: &str| {
        let request = request
            .with("host", "example.amazonaws.com")
            .with("x-amz-date", "20150830T123600Z");
        let mut names: Vec<_> = request.headers.keys().map(HeaderName::as_str).collect();
        names.sort_unstable();
        let (parts, scope) = (request.parts(), "20150830/us-east-1/service/aws4_request");
        let query = normalize_query(parts.query);
        let canonical = canonical::request(&parts, &query, &names.join(";"), &hash(parts.body));
        let signed = format!(
            "{ALGORITHM}\n20150830T123600Z\n{scope}\n{}",
            hash(&canonical).escape_ascii()
        );
        let key = signing_key(SECRET, scope);
        let signature = decode_hex(signature).unwrap();
        let verified = hmac::verify(&key, signed.as_bytes(), &signature);
        assert!(verified.is_ok(), "{}", String::from_utf8_lossy(&canonical));
    };
    let unreserved = "-._~0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    let unreserved = [
        format!("/{unreserved}"),
        format!("/?{unreserved}={unreserved}"),
    ];
    for (uri, signature) in [
        (
            "/",
            "5fa00fa31553b73ebf1942676e86291e8372ff2a2260956d9b8aae1d763fbf31",
        ),
        (
            "/a/b/../..",
            "5fa00fa31553b73ebf1942676e86291e8372ff2a2260956d9b8aae1d763fbf31",
        ),
        (
            "/./",
            "5fa00fa31553b73ebf1942676e86291e8372ff2a2260956d9b8aae1d763fbf31",
        ),
        (
            "//example//",
            "9a624bd73a37c9a373b5312afbebe7a714a789de108f0bdfe846570885f57e84",
        ),
        (
            "/example space/",
            "652487583200325589f1fba4c7e578f72c47cb61beeca81406b39ddec1366741",
        ),
        (
            "/ሴ",
            "8318018e0b0f223aa2bbf98705b62bb787dc9c0e678f255a891fd03141be5d85",
        ),
        (
            "/?ሴ=bar",
            "2cdec8eed098649ff3a119c94853b13c643bcf08f8b0a1d91e12c9027818dd04",
        ),
        (
            &unreserved[0],
            "07ef7494c76fa4850883e2b006601f940f8a34d404d0cfa977f52a65bbf5f24f",
        ),
        (
            &unreserved[1],
            "9c3e54bfcdf0b19771a7f523ee5669cdf59bc7cc0884027167c21bb143a40197",
        ),
        (
            "/?Param2=value2&Param1=value1",
            "b97d918cfa904a5beff61c982a1b6f458b799221646efd99d3219ec94cdf2500",
        ),
        (
            "/?Param-3=Value3&Param=Value2&%E1%88%B4=Value1",
            "371d3713e185cc334048618a97f809c9ffe339c62934c032af5a0e595648fcac",
        ),
    ] {
        check(Request::new("GET", uri, &[], ""), signature);
    }
    let repeated = [
        ("my-header1", "value2"),
        ("my-header1", "value2"),
        ("my-header1", "value1"),
    ];
    check(
        Request::new("GET", "/", &repeated, ""),
        "c9d5ea9f3f72853aea855b47ea873832890dbdd183b4468f858259531a5138ea",
    );
    let blanks = [("my-header1", " value1"), ("my-header2", " \"a   b   c\"")];
    check(
        Request::new("GET", "/", &blanks, ""),
        "acc3ed3afb60bb290fc8d2dd0098b9911fcaa05412b367055dee359757a9c736",
    );
    let body = "Param1=value1";
    let body_hash = hash(body.as_bytes()).escape_ascii().to_string();
    let form = [
        ("content-type", "application/x-www-form-urlencoded"),
        ("content-length", "13"),
        ("x-amz-content-sha256", &body_hash),
    ];
    check(
        Request::new("POST", "/", &form, body),
        "d3875051da38690788ef43de4db0d8f280229d82040bfac253562e56c3f20e0b",
    );
}

#[test]
fn requests_signed_by_botocore_are_accepted() {
    let list_tables = Request::signed(
        "ListTables",
        "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20150830/eu-central-1/dynamodb/aws4_request,\
         Signature=163b1eaf727f826a0ca6ad3853ee6eb76dcfb5e815c4aeac5ddcc4af90e105d8,\
         SignedHeaders=content-type;host;x-amz-date;x-amz-target",
        "{}",
    );
    let get_item = Request::signed(
        "GetItem",
        "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20150830/local/dynamodb/aws4_request, \
         SignedHeaders=content-type;host;x-amz-date;x-amz-security-token;x-amz-target, \
         Signature=3f1313e129d81572d6c0ea4dbc30489cc0f94f486f510f1f367fdff257501012",
        r#"{"TableName":"users","Key":{"id":{"S":"1"}}}"#,
    )
    .with("x-amz-security-token", "AQoDYXdzEPT//////////wEXAMPLE=");
    let verifier = verifier(SECRET);
    for request in [
        put_item(),
        list_tables,
        get_item,
        presigned(),
        presigned_without_body(),
    ] {
        // The second time, the signing key is cached.
        for _ in 0..2 {
            verifier.verify(&request.parts(), SIGNED_AT).unwrap();
        }
    }
    // Headers that are not signed may change.
    put_item()
        .with("user-agent", "other")
        .with("via", "proxy")
        .verify_at(SIGNED_AT)
        .unwrap();
}

#[test]
fn wrong_signatures_are_refused() {
    let put = |from: &str, to: &str| {
        let mut request = put_item();
        for value in request.headers.values_mut() {
            *value = value.to_str().unwrap().replace(from, to).parse().unwrap();
        }
        request.body = request.body.replace(from, to);
        request
    };
    let url = |from: &str, to: &str| {
        let mut request = presigned();
        request.uri = request.uri.replace(from, to);
        request.body = request.body.replace(from, to);
        request
    };
    let mismatch = "InvalidSignature: The request signature we calculated does not match";
    let missing = "MissingAuthenticationToken: Request is missing Authentication Token";
    for (request, expected) in [
        (put("TableName", "Tablename"), mismatch),
        (put("PutItem", "DeleteItem"), mismatch),
        (put("Signature=57", "Signature=58"), mismatch),
        (put("Signature=57", "Signature=xy"), mismatch),
        (put("Signature=57", "Signature="), mismatch),
        (put("b9c4", "b9"), mismatch),
        (put("b9c4", "b9c400"), mismatch),
        (put("Signature=", "Signature=00, Signature="), mismatch),
        (put("content-type;", ""), mismatch),
        (put_item().without("content-type"), mismatch),
        (url("{}", "{ }"), mismatch),
        (url("Expires=900", "Expires=901"), mismatch),
        (url("/?", "/?a=b&"), mismatch),
        (
            put("host;", ""),
            "InvalidSignature: 'Host' must be a 'SignedHeader'",
        ),
        (
            put(";x-amz-target", ""),
            "InvalidSignature: 'X-Amz-Target' must be a 'SignedHeader'",
        ),
        (
            put("host;", "host;Host;"),
            "InvalidSignature: 'SignedHeaders' names a header more than once",
        ),
        (
            put("host;", "host;host;"),
            "InvalidSignature: 'SignedHeaders' names a header more than once",
        ),
        (
            put("content-type;", "Host;"),
            "InvalidSignature: 'SignedHeaders' names a header more than once",
        ),
        (
            put("dynamodb/", "s3/"),
            "InvalidSignature: Credential should be scoped to \
             '20150830/us-east-1/dynamodb/aws4_request', not '20150830/us-east-1/s3/aws4_request'.",
        ),
        (
            put("/20150830", "/20150829"),
            "InvalidSignature: Credential",
        ),
        (put("/aws4_request", ""), "InvalidSignature: Credential"),
        (
            put("/20150830/us-east-1/dynamodb/aws4_request", ""),
            "InvalidSignature: Credential",
        ),
        (
            put("AKID", "AKIB"),
            "UnrecognizedClient: The security token included in the request",
        ),
        (put_item().without("authorization"), missing),
        (put("AWS4-HMAC-SHA256", "Basic"), missing),
        (
            put("Signature=", "S="),
            "IncompleteSignature: Authorization header requires 'Signature'",
        ),
        (
            put_item().without("x-amz-date"),
            "IncompleteSignature: Authorization header requires",
        ),
        (
            put("20150830T", "2015"),
            "IncompleteSignature: Date must be in ISO-8601",
        ),
        (
            url("X-Amz-Date", "Date"),
            "IncompleteSignature: Query string requires 'Date'",
        ),
        (
            presigned().with("authorization", ALGORITHM),
            "InvalidSignature: Both the",
        ),
    ] {
        let Error {
            exception, message, ..
        } = request.verify_at(SIGNED_AT).unwrap_err();
        let error = format!("{exception:?}: {message}");
        assert!(error.starts_with(expected), "{error}, not {expected}");
    }
    let other = verifier("other");
    assert!(other.verify(&put_item().parts(), SIGNED_AT).is_err());
}

#[test]
fn clocks_may_differ_by_five_minutes() {
    for (request, first, last) in [
        (put_item(), SIGNED_AT - 300, SIGNED_AT + 300),
        (presigned(), SIGNED_AT - 300, SIGNED_AT + 900),
    ] {
        request.verify_at(first).unwrap();
        request.verify_at(last).unwrap();
        request.verify_at(first - 1).unwrap_err();
        request.verify_at(last + 1).unwrap_err();
    }
    assert_eq!(
        put_item().verify_at(SIGNED_AT + 600).unwrap_err().message,
        "Signature expired: 20150830T123600Z is now earlier than 20150830T124100Z \
         (20150830T124600Z - 5 min.)"
    );
    assert_eq!(
        put_item().verify_at(SIGNED_AT - 600).unwrap_err().message,
        "Signature not yet current: 20150830T123600Z is still later than 20150830T123100Z \
         (20150830T122600Z + 5 min.)"
    );
}

#[test]
fn times() {
    for (seconds, text) in [
        (0, "19700101T000000Z"),
        (951_782_400, "20000229T000000Z"),
        (951_868_799, "20000229T235959Z"),
        (951_868_800, "20000301T000000Z"),
        (1_735_689_599, "20241231T235959Z"),
        (1_735_689_600, "20250101T000000Z"),
        (4_107_542_400, "21000301T000000Z"),
    ] {
        assert_eq!(format_time(seconds), text);
        assert_eq!(digits_of(text), Some(time::digits(seconds)));
    }
}

proptest! {
    #[test]
    fn no_request_causes_a_panic(
        text in ".{0,20}",
        position in 0..400_usize,
        removed in 0..40_usize,
        now_seconds in any::<u64>(),
    ) {
        let change = |original: &str| {
            let mut changed: Vec<char> = original.chars().collect();
            let start = position.min(changed.len());
            let end = (start + removed).min(changed.len());
            changed.splice(start..end, text.chars());
            String::from_iter(changed)
        };
        for mut request in [put_item(), presigned()] {
            request.uri = change(&request.uri);
            for value in request.headers.values_mut() {
                let changed = change(value.to_str().unwrap());
                *value = HeaderValue::from_bytes(changed.as_bytes()).unwrap_or(value.clone());
            }
            let _ = request.verify_at(now_seconds);
            let _ = request.verify_at(SIGNED_AT);
        }
    }
}

#[test]
fn the_time_may_be_in_the_header_date() {
    // Signed by botocore.
    let authorization = "AWS4-HMAC-SHA256 \
        Credential=AKIDEXAMPLE/20150830/us-east-1/dynamodb/aws4_request, \
        SignedHeaders=date;host;x-amz-target, \
        Signature=1c6c1325c20914df40d5b2397bfd089927d08295b4449f4eb3a6ea8f13657d44";
    let request = Request::signed("ListTables", authorization, "{}").without("x-amz-date");
    let request = request.with("date", "Sun, 30 Aug 2015 12:36:00 -0000");
    assert_eq!(request.verify_at(SIGNED_AT), Ok(()));
    let late = request.verify_at(SIGNED_AT + 301).unwrap_err();
    assert!(late.message.starts_with("Signature expired"), "{late}");
    let unreadable = request.with("date", "today").verify_at(SIGNED_AT);
    assert_eq!(
        unreadable.unwrap_err().exception,
        Exception::IncompleteSignature
    );
}
