//! What flags and variables say about `--from` or `--to`.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

/// Replaces AWS's address, for a private endpoint or a test.
pub(super) const AWS_ENDPOINT: &str = "MINIDYNAMO_AWS_ENDPOINT";

/// The variables that are not empty. They hold secrets, so there is no `Debug`.
#[derive(Clone)]
pub(super) struct Variables(pub(super) BTreeMap<String, String>);

impl Variables {
    pub(super) fn of_process() -> Self {
        let texts = std::env::vars_os().filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        });
        Self(
            texts
                .filter(|(_, value)| !value.trim().is_empty())
                .collect(),
        )
    }

    /// A file of variables from Windows leaves a carriage return in each value.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|value| value.trim())
    }
}

pub(super) struct Side<'a> {
    /// `from` or `to`.
    pub(super) flag: &'static str,
    pub(super) address: &'a str,
    pub(super) profile: Option<&'a str>,
    pub(super) ca_file: Option<&'a Path>,
    /// `--ca-file`.
    pub(super) cluster_ca_file: Option<&'a Path>,
    pub(super) timeout: Option<Duration>,
    pub(super) variables: &'a Variables,
}

impl Side<'_> {
    pub(super) fn aws_region(&self) -> Option<&str> {
        self.address.strip_prefix("aws:")
    }

    /// Whether requests go to AWS's public address.
    pub(super) fn is_public(&self) -> bool {
        self.aws_region().is_some() && self.variables.get(AWS_ENDPOINT).is_none()
    }

    /// Whether it takes the place of `--router`, whose key and CA then serve as defaults.
    pub(super) fn replaces_router(&self) -> bool {
        self.flag == "to" && self.aws_region().is_none()
    }

    /// The name of a variable that only this side reads.
    pub(super) fn variable(&self, suffix: &str) -> String {
        format!("MINIDYNAMO_{}_{suffix}", self.flag.to_uppercase())
    }

    pub(super) fn authorities(&self) -> Option<&Path> {
        let named = |name: &str| self.variables.get(name).map(Path::new);
        self.ca_file
            .or(named(&self.variable("CA_FILE")))
            .or(self.cluster_ca_file.filter(|_| self.replaces_router()))
            .or(self.aws_region().and(named("AWS_CA_BUNDLE")))
    }

    /// A variable that AWS's tools would follow. Our users point it at their own cluster.
    pub(super) fn ignored_endpoint(&self) -> Option<&'static str> {
        let mut names = ["AWS_ENDPOINT_URL_DYNAMODB", "AWS_ENDPOINT_URL"].into_iter();
        names.find(|name| self.is_public() && self.variables.get(name).is_some())
    }
}

#[cfg(test)]
impl Variables {
    /// Parses `NAME=VALUE NAME=VALUE`. The metadata service is off.
    pub(super) fn of(text: &str) -> Self {
        let words = ["AWS_EC2_METADATA_DISABLED=true"]
            .into_iter()
            .chain(text.split(' '));
        let pairs = words.filter_map(|word| word.split_once('='));
        Self(
            pairs
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
        )
    }

    pub(super) fn source<'a>(&'a self, address: &'a str) -> Side<'a> {
        Side {
            flag: "from",
            address,
            profile: None,
            ca_file: None,
            cluster_ca_file: None,
            timeout: None,
            variables: self,
        }
    }
}
