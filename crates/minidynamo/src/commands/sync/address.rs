//! Where the requests of a side go. Errors never repeat a URL, because users put keys into it.

mod aws;

use std::net::IpAddr;

use reqwest::Url;

pub(super) use self::aws::Service;
use super::side::{AWS_ENDPOINT, Side};

const AWS_STREAMS_ENDPOINT: &str = "MINIDYNAMO_AWS_STREAMS_ENDPOINT";

/// One server. AWS serves streams at an address of their own.
#[derive(Debug)]
pub(super) struct Endpoint {
    pub(super) tables: Url,
    /// Or what the user must do. A target and a comparison work without streams.
    pub(super) streams: Result<Url, String>,
}

impl Endpoint {
    /// `advice` is for a server of AWS, whose streams are elsewhere.
    fn with_one_address(tables: Url, advice: &str) -> Self {
        let streams = if aws::is_dynamodb(tables.host_str().unwrap_or_default()) {
            Err(format!("AWS has another address for streams: {advice}"))
        } else {
            Ok(tables.clone())
        };
        Self { tables, streams }
    }

    pub(super) fn urls(&self) -> impl Iterator<Item = &Url> {
        [&self.tables].into_iter().chain(&self.streams)
    }
}

/// Whether requests follow `HTTPS_PROXY` and `NO_PROXY`. No proxy reaches this machine's loopback.
pub(super) fn may_use_proxy(side: &Side<'_>, endpoints: &[Endpoint]) -> bool {
    let is_loopback = |url: &Url| {
        let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        host == "localhost" || host.parse().is_ok_and(|it: IpAddr| it.is_loopback())
    };
    side.aws_region().is_some() && !endpoints.iter().flat_map(Endpoint::urls).all(is_loopback)
}

/// Returns at least one.
pub(super) fn endpoints(side: &Side<'_>) -> Result<Vec<Endpoint>, String> {
    let flag = format!("--{}", side.flag);
    let Some(region) = side.aws_region() else {
        let endpoint = |text| {
            let advice = format!("write {flag} aws:REGION");
            let endpoint = Endpoint::with_one_address(url(side, &flag, text)?, &advice);
            let host = endpoint.tables.host_str().unwrap_or_default();
            if host.starts_with("dynamodb.") && host.contains(".amazonaws.") {
                endpoint.streams.clone()?;
            }
            Ok(endpoint)
        };
        return side.address.split(',').map(endpoint).collect();
    };
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if !region.contains('-') || !region.chars().all(is_plain) {
        return Err(format!(
            "{flag} has no valid region: write it like aws:eu-west-1"
        ));
    }
    let given = |name: &str| {
        let text = side.variables.get(name);
        text.map(|text| url(side, name, text)).transpose()
    };
    let public = |service: Service| url(side, &flag, &service.address(side, region));
    let endpoint = match (given(AWS_ENDPOINT)?, given(AWS_STREAMS_ENDPOINT)?) {
        (Some(tables), None) => {
            Endpoint::with_one_address(tables, &format!("set {AWS_STREAMS_ENDPOINT} too"))
        }
        (tables, streams) => Endpoint {
            tables: tables.map_or_else(|| public(Service::Tables), Ok)?,
            streams: Ok(streams.map_or_else(|| public(Service::Streams), Ok)?),
        },
    };
    Ok(vec![endpoint])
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
    //! No test here makes a request.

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
                found[0].streams.as_ref().unwrap().as_str(),
                format!("https://streams.{host}/")
            );
            assert_eq!(side.ignored_endpoint(), Some("AWS_ENDPOINT_URL"));
        }
    }

    /// The hosts for tables and for streams, or the advice in place of the second.
    fn hosts(side: &Side<'_>) -> String {
        let Endpoint { tables, streams } = endpoints(side).unwrap().remove(0);
        let streams = streams.map_or_else(|advice| advice, |it| it.authority().to_owned());
        format!("{} {streams}", tables.authority())
    }

    #[test]
    fn fips_and_dual_stack_give_the_hosts_that_botocore_gives() {
        let (fips, dual) = (
            "AWS_USE_FIPS_ENDPOINT=True",
            "AWS_USE_DUALSTACK_ENDPOINT=true",
        );
        let both = &*format!("{fips} {dual}");
        // `*` is the name of the service.
        for (region, variables, host) in [
            (
                "us-east-1",
                "AWS_USE_FIPS_ENDPOINT=false",
                "*.us-east-1.amazonaws.com",
            ),
            ("us-east-1", fips, "*-fips.us-east-1.amazonaws.com"),
            ("us-east-1", dual, "*.us-east-1.api.aws"),
            ("us-east-1", both, "*-fips.us-east-1.api.aws"),
            ("us-gov-west-1", fips, "*.us-gov-west-1.amazonaws.com"),
            ("us-gov-west-1", both, "*-fips.us-gov-west-1.api.aws"),
            (
                "cn-north-1",
                dual,
                "*.cn-north-1.api.amazonwebservices.com.cn",
            ),
            ("us-iso-east-1", fips, "*-fips.us-iso-east-1.c2s.ic.gov"),
            ("us-isob-east-1", dual, "*.us-isob-east-1.api.aws.scloud"),
        ] {
            let joint = if variables.contains(dual) { '-' } else { '.' };
            let (variables, address) = (Variables::of(variables), format!("aws:{region}"));
            let (side, tables) = (variables.source(&address), host.replace('*', "dynamodb"));
            assert_eq!(hosts(&side), format!("{tables} streams{joint}{tables}"));
            let sts = format!("https://{}", host.replace('*', "sts"));
            assert_eq!(Service::Sts.address(&side, region), sts);
        }
    }

    #[test]
    fn a_profile_chooses_fips_unless_the_variable_does() {
        let config = tempfile::NamedTempFile::new().unwrap();
        let text = "[default]\nuse_fips_endpoint = true\n[profile plain]\nregion = x";
        std::fs::write(&config, text).unwrap();
        for (profile, variables, is_fips) in [
            (None, "", true),
            (None, "AWS_USE_FIPS_ENDPOINT=false", false),
            (None, "AWS_PROFILE=plain", false),
            (Some("default"), "AWS_PROFILE=plain", true),
            (Some("plain"), "", false),
        ] {
            let all = format!("AWS_CONFIG_FILE={} {variables}", config.path().display());
            let all = Variables::of(&all);
            let side = Side {
                profile,
                ..all.source("aws:us-east-1")
            };
            assert_eq!(
                hosts(&side).contains("-fips"),
                is_fips,
                "{profile:?} {variables}"
            );
        }
    }

    #[test]
    fn only_a_server_that_is_not_dynamodb_serves_streams_at_the_same_address() {
        for (host, has_streams) in [
            ("vpce-1a-2b.dynamodb.us-east-1.vpce.amazonaws.com", false),
            ("dynamodb-fips.us-east-1.amazonaws.com", false),
            ("dynamodb.us-east-1.api.aws", false),
            ("111111111111.ddb.us-east-1.amazonaws.com", false),
            ("ours-1.us-east-1.elb.amazonaws.com", true),
            ("dynamodb.site.example", true),
        ] {
            let url = format!("https://{host}");
            let alone = format!("{AWS_ENDPOINT}={url} AWS_USE_FIPS_ENDPOINT=true");
            let both = Variables::of(&format!("{alone} {AWS_STREAMS_ENDPOINT}=https://s.example"));
            assert_eq!(
                hosts(&both.source("aws:us-east-1")),
                format!("{host} s.example")
            );
            for (address, advice) in [
                ("aws:us-east-1", AWS_STREAMS_ENDPOINT),
                (&url, "aws:REGION"),
            ] {
                let found = hosts(&Variables::of(&alone).source(address));
                assert_eq!(found == format!("{host} {host}"), has_streams, "{found}");
                assert_eq!(found.contains(advice), !has_streams, "{found}");
            }
        }
    }

    #[test]
    fn a_region_may_use_a_proxy_unless_it_is_on_this_machine() {
        for (address, endpoint, may) in [
            ("aws:us-east-1", "", true),
            ("aws:us-east-1", "=https://private.example", true),
            ("aws:us-east-1", "=http://127.0.0.1:1", false),
            ("aws:us-east-1", "=http://[::1]:1", false),
            ("https://site.example", "", false),
        ] {
            let variables = Variables::of(&format!("{AWS_ENDPOINT}{endpoint}"));
            let side = variables.source(address);
            assert_eq!(
                may_use_proxy(&side, &endpoints(&side).unwrap()),
                may,
                "{endpoint}"
            );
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
