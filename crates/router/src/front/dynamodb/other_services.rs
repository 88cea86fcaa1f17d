//! The answer to calls for AWS's other services. `AWS_ENDPOINT_URL` sends them all here.

use ::dynamodb::{Error, Exception};
use http::{Method, StatusCode};

use super::head::Headers;

/// It needs no escaping in XML.
const ADVICE: &str = "This is Mini-DynamoDB, which got a call for another service, probably \
    because AWS_ENDPOINT_URL is set. Set only AWS_ENDPOINT_URL_DYNAMODB, or give the other service \
    its own variable, such as AWS_ENDPOINT_URL_S3. In test set-ups, use the option onlyDynamoDB or \
    minidynamo_only_dynamodb";

/// The content type of an HTML form.
pub(super) const FORM: &str = "application/x-www-form-urlencoded";

/// An error in the format that the other service's SDK can read.
pub(super) struct Answer {
    pub(super) status: StatusCode,
    pub(super) content_type: &'static str,
    pub(super) body: Vec<u8>,
}

/// The service that the request's signature names.
pub(super) fn signed_for<'a>(headers: &Headers<'a>) -> Option<&'a str> {
    let parts = headers.authorization.text()?.split('/');
    let mut pairs = parts.clone().zip(parts.skip(1));
    Some(pairs.find(|it| it.1.starts_with("aws4_request"))?.0)
}

/// The answer, if the request's target or else its signature names another service.
pub(super) fn answer(method: &Method, headers: &Headers<'_>) -> Option<Answer> {
    let is_other = match headers.target.text() {
        Some(target) => !target.starts_with("DynamoDB") && target.contains('.'),
        None => signed_for(headers).is_some_and(|service| service != "dynamodb"),
    };
    if !is_other {
        return None;
    }
    let kind = headers.content_type.text();
    let is_form = kind.is_some_and(|kind| kind.starts_with(FORM));
    let xml =
        format!("<Error><Code>UnknownOperationException</Code><Message>{ADVICE}</Message></Error>");
    let (content_type, body) = if signed_for(headers) == Some("s3") {
        ("application/xml", xml.into_bytes())
    } else if is_form {
        let xml = format!("<ErrorResponse>{xml}</ErrorResponse>");
        ("text/xml", xml.into_bytes())
    } else {
        let error = Error::new(Exception::UnknownOperation, ADVICE);
        ("application/x-amz-json-1.0", error.body())
    };
    // With 404, a client of S3 would take its object for absent.
    let status = match *method {
        Method::GET | Method::HEAD | Method::POST => StatusCode::BAD_REQUEST,
        _ => StatusCode::METHOD_NOT_ALLOWED,
    };
    Some(Answer {
        status,
        content_type,
        body,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_calls_for_other_services_get_the_advice_and_in_their_format() {
        let form = "application/x-www-form-urlencoded; charset=utf-8";
        for (service, target, kind, start) in [
            ("s3", "", "", Some("<Error>")),
            ("s3", "", form, Some("<Error>")),
            ("sns", "", form, Some("<ErrorResponse><Error>")),
            ("sqs", "AmazonSQS.CreateQueue", "", Some("{")),
            ("", "AmazonSQS.CreateQueue", "", Some("{")),
            ("scheduler", "", "application/json", Some("{")),
            ("s3", "DynamoDB_20120810.Scan", "", None),
            ("dynamodb", "DynamoDBStreams_20120810.GetRecords", "", None),
            ("dynamodb", "nonsense", "", None),
            ("dynamodb", "", "", None),
            ("", "", form, None),
        ] {
            let mut headers = http::HeaderMap::new();
            let signature = format!("AWS4-HMAC-SHA256 Credential=a/1/local/{service}/aws4_request");
            for (name, value, given) in [
                ("authorization", &*signature, service),
                ("x-amz-target", target, target),
                ("content-type", kind, kind),
            ] {
                if !given.is_empty() {
                    headers.insert(name, value.parse().unwrap());
                }
            }
            let body = answer(&Method::POST, &Headers::read(&headers))
                .map(|it| String::from_utf8(it.body).unwrap());
            assert_eq!(body.is_some(), start.is_some(), "{headers:?}");
            if let Some((body, start)) = body.zip(start) {
                assert!(body.starts_with(start) && body.contains(ADVICE), "{body}");
            }
        }
    }
}
