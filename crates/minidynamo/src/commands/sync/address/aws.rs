//! The names of AWS's hosts, by the endpoint rules of botocore 1.45.

use crate::commands::sync::keys;
use crate::commands::sync::side::Side;

/// How the regions of each partition begin, its domain, and its domain for dual-stack.
const PARTITIONS: [(&str, &str, &str); 6] = [
    ("cn-", "amazonaws.com.cn", "api.amazonwebservices.com.cn"),
    ("eusc-", "amazonaws.eu", "api.amazonwebservices.eu"),
    ("us-iso-", "c2s.ic.gov", "api.aws.ic.gov"),
    ("us-isob-", "sc2s.sgov.gov", "api.aws.scloud"),
    ("us-isof-", "csp.hci.ic.gov", "api.aws.hci.ic.gov"),
    ("eu-isoe-", "cloud.adc-e.uk", "api.cloud-aws.adc-e.uk"),
];
/// For all other regions.
const USUAL: (&str, &str, &str) = ("", "amazonaws.com", "api.aws");

#[derive(Debug, Clone, Copy)]
pub(in crate::commands::sync) enum Service {
    Tables,
    Streams,
    Sts,
}

impl Service {
    /// Its public address, with the side's settings for FIPS and dual-stack.
    pub(in crate::commands::sync) fn address(self, side: &Side<'_>, region: &str) -> String {
        let is_dual = keys::is_switched_on(side, "use_dualstack_endpoint");
        // The plain hosts of these regions have FIPS already.
        let has_fips = region.starts_with("us-gov-") && !is_dual;
        let wants_fips = keys::is_switched_on(side, "use_fips_endpoint");
        let fips = if wants_fips && !has_fips { "-fips" } else { "" };
        let name = match self {
            Self::Tables => "dynamodb",
            Self::Streams if is_dual => "streams-dynamodb",
            Self::Streams => "streams.dynamodb",
            Self::Sts => "sts",
        };
        let partition = PARTITIONS.into_iter().find(|it| region.starts_with(it.0));
        let (_, plain, dual) = partition.unwrap_or(USUAL);
        let domain = if is_dual { dual } else { plain };
        format!("https://{name}{fips}.{region}.{domain}")
    }
}

/// Whether this is DynamoDB at AWS, also through PrivateLink. A user's machine or load balancer at
/// AWS has the same domain, and is not.
pub(super) fn is_dynamodb(host: &str) -> bool {
    let partitions = PARTITIONS.into_iter().chain([USUAL]);
    partitions
        .flat_map(|(_, plain, dual)| [plain, dual])
        .filter_map(|domain| host.strip_suffix(domain)?.strip_suffix('.'))
        .filter_map(|rest| rest.trim_end_matches(".vpce").rsplit('.').nth(1))
        .any(|service| matches!(service, "dynamodb" | "dynamodb-fips" | "ddb"))
}
