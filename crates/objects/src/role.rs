//! The keys of a machine's role at AWS, for other services than S3.
//!
//! `object_store` offers its providers only as parts of a client for S3, so this builds one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use object_store::Certificate;
use object_store::aws::AwsCredential;
use reqwest::Url;

use crate::{OpenError, errors, s3};

const TIMEOUT: Duration = Duration::from_secs(8);
/// How the names of the variables for roles begin.
const PREFIXES: [&str; 6] = [
    "AWS_CA_BUNDLE",
    "AWS_CONTAINER_",
    "AWS_EC2_METADATA_",
    "AWS_ENDPOINT_URL_STS",
    "AWS_ROLE_",
    "AWS_WEB_IDENTITY_",
];

/// Fetches the keys of a web identity, a container or an instance, as the `AWS_` variables say.
pub async fn role_keys(
    variables: &BTreeMap<String, String>,
) -> Result<Arc<AwsCredential>, OpenError> {
    let bundle = variables.get("AWS_CA_BUNDLE");
    let authorities = s3::read_authorities(bundle, Certificate::from_pem_bundle)?;
    let mut variables = variables.clone();
    variables.retain(|name, _| PREFIXES.iter().any(|it| name.starts_with(it)));
    for (name, value) in &mut variables {
        *value = value.trim().to_owned();
        check(name, value).map_err(|why| OpenError(format!("{name} {why}")))?;
    }
    let mut builder = s3::configure(&variables, authorities)?.with_bucket_name("unused");
    if let Some(endpoint) = variables.get("AWS_EC2_METADATA_SERVICE_ENDPOINT") {
        builder = builder.with_metadata_endpoint(endpoint.trim_end_matches('/'));
    }
    let builder = s3::with_keys(builder, &variables, "AWS_EC2_METADATA_DISABLED is set")?;
    let client = s3::build(builder, false)?;
    match tokio::time::timeout(TIMEOUT, client.credentials().get_credential()).await {
        Ok(keys) => keys.map_err(|error| OpenError(errors::explain_role(&error))),
        Err(_) => Err(OpenError(format!("no answer within {TIMEOUT:?}"))),
    }
}

/// Refuses values with which `object_store` would panic when it makes a request.
fn check(name: &str, value: &str) -> Result<(), &'static str> {
    let is_plain = value
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || ".-_~:/[]?=&%+".contains(c));
    let has_host = value
        .split_once("://")
        .is_some_and(|(_, rest)| !rest.starts_with('/'));
    match name {
        "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI" if !(is_plain && value.starts_with('/')) => {
            Err("must be a path")
        }
        "AWS_CONTAINER_CREDENTIALS_FULL_URI"
        | "AWS_EC2_METADATA_SERVICE_ENDPOINT"
        | "AWS_ENDPOINT_URL_STS"
            if !(is_plain && has_host && Url::parse(value).is_ok()) =>
        {
            Err("must be a URL")
        }
        "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"
            if std::fs::read(value).is_ok_and(|token| token.iter().any(u8::is_ascii_control)) =>
        {
            Err("must name a file without a line break")
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_that_fit_into_no_request_are_refused() {
        let token = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&token, "token\n").unwrap();
        for (name, value, is_valid) in [
            ("CREDENTIALS_RELATIVE_URI", "/v2/credentials/a-1", true),
            ("CREDENTIALS_RELATIVE_URI", "v2", false),
            ("CREDENTIALS_FULL_URI", "http://[::1]:1/v1", true),
            ("CREDENTIALS_FULL_URI", "http://[::1]/a b", false),
            ("CREDENTIALS_FULL_URI", "localhost:1/v1", false),
            (
                "AUTHORIZATION_TOKEN_FILE",
                token.path().to_str().unwrap(),
                false,
            ),
        ] {
            assert_eq!(
                check(&format!("AWS_CONTAINER_{name}"), value).is_ok(),
                is_valid,
                "{value}"
            );
        }
    }
}
