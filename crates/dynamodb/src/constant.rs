//! Responses that are the same for every table.

use http::HeaderMap;
use serde_json::json;

/// `DescribeContinuousBackups` without point-in-time recovery. In DynamoDB, too, the first status
/// is always `ENABLED`.
pub const DESCRIBE_CONTINUOUS_BACKUPS: &str = r#"{"ContinuousBackupsDescription":{"ContinuousBackupsStatus":"ENABLED","PointInTimeRecoveryDescription":{"PointInTimeRecoveryStatus":"DISABLED"}}}"#;

/// `DescribeLimits`: DynamoDB's defaults. This server does not limit throughput.
pub const DESCRIBE_LIMITS: &str = r#"{"AccountMaxReadCapacityUnits":80000,"AccountMaxWriteCapacityUnits":80000,"TableMaxReadCapacityUnits":40000,"TableMaxWriteCapacityUnits":40000}"#;

/// `ListGlobalTables`, which lists only those of version 2017.11.29.
pub const LIST_GLOBAL_TABLES: &str = r#"{"GlobalTables":[]}"#;

/// `ListBulkOperations`. This server starts none.
pub const LIST_BULK_OPERATIONS: &str = r#"{"BulkOperationsSummaryList":[]}"#;

/// `DescribeEndpoints`: the address to which the client has sent the request.
pub fn describe_endpoints(host: &str) -> String {
    json!({"Endpoints": [{"Address": host, "CachePeriodInMinutes": 1440}]}).to_string()
}

/// The address for [`describe_endpoints`]. SDKs assume HTTPS unless it has a scheme. That is right
/// behind a proxy for TLS, which says so in a header or listens on the default port.
pub fn address(headers: &HeaderMap) -> String {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let host = text("host").unwrap_or("localhost");
    let has_port = (host.rsplit_once(':')).is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    let is_plain = text("x-forwarded-proto").map_or(has_port, |scheme| scheme == "http");
    let scheme = if is_plain { "http://" } else { "" };
    format!("{scheme}{host}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_has_a_scheme_unless_a_proxy_may_have_ended_tls() {
        for (host, forwarded, expected) in [
            ("localhost:8000", None, "http://localhost:8000"),
            ("[::1]:8000", None, "http://[::1]:8000"),
            ("[::1]", None, "[::1]"),
            ("db.example", None, "db.example"),
            ("db.example", Some("http"), "http://db.example"),
            ("db.example:8443", Some("https"), "db.example:8443"),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert("host", host.parse().unwrap());
            if let Some(scheme) = forwarded {
                headers.insert("x-forwarded-proto", scheme.parse().unwrap());
            }
            assert_eq!(address(&headers), expected);
        }
    }

    #[test]
    fn responses_have_the_members_that_terraform_reads() {
        let parse = |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap();
        let backups = &parse(DESCRIBE_CONTINUOUS_BACKUPS)["ContinuousBackupsDescription"];
        assert_eq!(backups["ContinuousBackupsStatus"], "ENABLED");
        let recovery = &backups["PointInTimeRecoveryDescription"];
        assert_eq!(recovery["PointInTimeRecoveryStatus"], "DISABLED");
        assert_eq!(parse(DESCRIBE_LIMITS)["TableMaxReadCapacityUnits"], 40000);
        let endpoints = parse(&describe_endpoints("localhost:8000"));
        assert_eq!(endpoints["Endpoints"][0]["Address"], "localhost:8000");
    }
}
