//! Where the requests of a side go. Errors never repeat a URL, because users put keys into it.

use reqwest::Url;

use super::side::{AWS_ENDPOINT, Side};

const AWS_STREAMS_ENDPOINT: &str = "MINIDYNAMO_AWS_STREAMS_ENDPOINT";

/// How the regions of AWS's other partitions begin, and their domains.
const PARTITIONS: [(&str, &str); 6] = [
    ("cn-", "amazonaws.com.cn"),
    ("eusc-", "amazonaws.eu"),
    ("us-iso-", "c2s.ic.gov"),
    ("us-isob-", "sc2s.sgov.gov"),
    ("us-isof-", "csp.hci.ic.gov"),
    ("eu-isoe-", "cloud.adc-e.uk"),
];

/// One server. AWS serves streams at an address of their own.
#[derive(Debug)]
pub(super) struct Endpoint {
    pub(super) tables: Url,
    pub(super) streams: Url,
}

/// The address of one of AWS's services.
pub(super) fn of_service(service: &str, region: &str) -> String {
    let partition = PARTITIONS
        .iter()
        .find(|(start, _)| region.starts_with(start));
    let domain = partition.map_or("amazonaws.com", |(_, domain)| domain);
    format!("https://{service}.{region}.{domain}")
}

/// Returns at least one.
pub(super) fn endpoints(side: &Side<'_>) -> Result<Vec<Endpoint>, String> {
    let flag = format!("--{}", side.flag);
    let Some(region) = side.aws_region() else {
        let endpoint = |text| {
            let tables = url(side, &flag, text)?;
            let host = tables.host_str().unwrap_or_default();
            if host.starts_with("dynamodb.") && host.contains(".amazonaws.") {
                return Err(format!(
                    "AWS has another address for streams: write {flag} aws:REGION"
                ));
            }
            let streams = tables.clone();
            Ok(Endpoint { tables, streams })
        };
        return side.address.split(',').map(endpoint).collect();
    };
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if !region.contains('-') || !region.chars().all(is_plain) {
        return Err(format!(
            "{flag} has no valid region: write it like aws:eu-west-1"
        ));
    }
    let choose = |service, names: &[&str]| {
        let given = names
            .iter()
            .find_map(|name| Some(url(side, name, side.variables.get(name)?)));
        given.unwrap_or_else(|| url(side, &flag, &of_service(service, region)))
    };
    Ok(vec![Endpoint {
        tables: choose("dynamodb", &[AWS_ENDPOINT])?,
        streams: choose("streams.dynamodb", &[AWS_STREAMS_ENDPOINT, AWS_ENDPOINT])?,
    }])
}

fn url(side: &Side<'_>, origin: &str, text: &str) -> Result<Url, String> {
    if text.contains(['@', '?', '#']) {
        let variable = side.variable("KEY");
        return Err(format!(
            "{origin} must have no user, password or query: put the key into {variable}, as ID:SECRET"
        ));
    }
    let url = Url::parse(text)
        .ok()
        .filter(|it| matches!(it.scheme(), "http" | "https"));
    let other = if side.aws_region().is_none() {
        ", or aws:REGION"
    } else {
        ""
    };
    url.ok_or_else(|| {
        format!("{origin} is no address: write http://HOST:PORT or https://HOST:PORT{other}")
    })
}

#[cfg(test)]
mod tests {
    use super::super::side::Variables;
    use super::*;

    #[test]
    fn a_region_has_the_addresses_of_its_partition_whatever_the_sdks_are_told() {
        let variables = Variables::of("AWS_ENDPOINT_URL=http://127.0.0.1:8000");
        for (address, host) in [
            ("aws:eu-west-1", "dynamodb.eu-west-1.amazonaws.com"),
            ("aws:us-gov-west-1", "dynamodb.us-gov-west-1.amazonaws.com"),
            ("aws:cn-north-1", "dynamodb.cn-north-1.amazonaws.com.cn"),
        ] {
            let side = variables.source(address);
            let found = endpoints(&side).unwrap();
            assert_eq!(found[0].tables.as_str(), format!("https://{host}/"));
            assert_eq!(
                found[0].streams.as_str(),
                format!("https://streams.{host}/")
            );
            assert_eq!(side.ignored_endpoint(), Some("AWS_ENDPOINT_URL"));
        }
    }

    #[test]
    fn a_bad_address_is_explained_and_not_repeated() {
        for (address, said) in [
            ("http://id:hush@a:1", "MINIDYNAMO_FROM_KEY"),
            ("http://a:1,http://id:12/hush@b:1", "MINIDYNAMO_FROM_KEY"),
            ("http://a:1/?key=hush", "MINIDYNAMO_FROM_KEY"),
            ("hush:8000", "http://HOST:PORT"),
            ("", "http://HOST:PORT"),
            ("aws:", "aws:eu-west-1"),
            ("aws:a-1.hush/", "aws:eu-west-1"),
            (
                "https://dynamodb.eu-west-1.amazonaws.com",
                "--from aws:REGION",
            ),
        ] {
            let error = endpoints(&Variables::of("").source(address)).unwrap_err();
            assert!(error.contains(said) && !error.contains("hush"), "{error}");
        }
    }
}
