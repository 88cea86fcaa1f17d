//! Prometheus' text format, which it calls exposition format.

use std::collections::BTreeMap;
use std::fmt::{Display, Write as _};
use std::time::Duration;

/// A label's name and value. Values must not need escaping.
pub(super) type Label<'a> = (&'a str, &'a str);

/// Collects samples by metric, because all samples of a metric must follow each other.
#[derive(Default)]
pub(super) struct Exposition {
    metrics: BTreeMap<&'static str, Metric>,
    /// The value of the label `part` of new samples. Empty: they have no such label.
    part: String,
}

struct Metric {
    kind: &'static str,
    help: &'static str,
    samples: String,
}

impl Exposition {
    /// Sets the part of the process that the next samples belong to.
    pub(super) fn begin_part(&mut self, part: &str) {
        part.clone_into(&mut self.part);
    }

    /// Lists a metric even if it gets no samples. Returns the text of its samples.
    pub(super) fn declare(
        &mut self,
        name: &'static str,
        kind: &'static str,
        help: &'static str,
    ) -> &mut String {
        let metric = self.metrics.entry(name).or_insert_with(|| Metric {
            kind,
            help,
            samples: String::new(),
        });
        &mut metric.samples
    }

    /// Adds a value that can go up and down.
    pub(super) fn gauge(&mut self, name: &'static str, help: &'static str, value: impl Display) {
        self.add(name, "gauge", help, &[], value);
    }

    /// Adds a sample of a metric with this type.
    pub(super) fn add(
        &mut self,
        name: &'static str,
        kind: &'static str,
        help: &'static str,
        labels: &[Label<'_>],
        value: impl Display,
    ) {
        self.sample(name, "", kind, help, labels, value);
    }

    /// Adds a histogram. `durations` has the number of events up to each limit, and ends with
    /// [`Duration::MAX`].
    pub(super) fn histogram(
        &mut self,
        name: &'static str,
        help: &'static str,
        label: Option<Label<'_>>,
        durations: &[(Duration, u64)],
        total: Duration,
    ) {
        let kind = "histogram";
        for (limit, count) in durations {
            let limit = match *limit {
                Duration::MAX => "+Inf".to_owned(),
                limit => limit.as_secs_f64().to_string(),
            };
            let labels: Vec<_> = label.into_iter().chain([("le", &*limit)]).collect();
            self.sample(name, "_bucket", kind, help, &labels, count);
        }
        let count = durations.last().map_or(0, |(_, count)| *count);
        self.sample(
            name,
            "_sum",
            kind,
            help,
            label.as_slice(),
            total.as_secs_f64(),
        );
        self.sample(name, "_count", kind, help, label.as_slice(), count);
    }

    fn sample(
        &mut self,
        name: &'static str,
        suffix: &str,
        kind: &'static str,
        help: &'static str,
        labels: &[Label<'_>],
        value: impl Display,
    ) {
        let part = (!self.part.is_empty()).then_some(("part", &*self.part));
        let labels = part.iter().chain(labels);
        let labels: Vec<_> = labels
            .map(|(name, is)| format!("{name}=\"{}\"", escaped(is)))
            .collect();
        let labels = match labels.join(",") {
            none if none.is_empty() => none,
            labels => format!("{{{labels}}}"),
        };
        let samples = self.declare(name, kind, help);
        // Writing to a string can't fail.
        let _ = writeln!(samples, "{name}{suffix}{labels} {value}");
    }
}

/// The value of a label, as it stands between its quotes.
fn escaped(value: &str) -> String {
    let value = value.replace('\\', r"\\");
    value.replace('"', "\\\"").replace('\n', r"\n")
}

impl Display for Exposition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for (name, metric) in &self.metrics {
            let Metric {
                kind,
                help,
                samples,
            } = metric;
            write!(f, "# HELP {name} {help}\n# TYPE {name} {kind}\n{samples}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_value_ends_its_label_or_its_line() {
        assert_eq!(escaped("a\\\"\nb"), r#"a\\\"\nb"#);
    }

    #[test]
    fn the_samples_of_a_metric_follow_each_other_below_its_description() {
        let mut text = Exposition::default();
        text.gauge("ready", "Whether it is ready.", 1);
        let millis = Duration::from_millis;
        for part in ["router 1", "router 2"] {
            text.begin_part(part);
            let labels = [("operation", "get"), ("outcome", "ok")];
            text.add("requests_total", "counter", "Requests.", &labels, 7);
            let durations = [(millis(1), 2), (millis(2500), 6), (Duration::MAX, 7)];
            let label = Some(("operation", "get"));
            text.histogram("seconds", "Time.", label, &durations, millis(4250));
        }
        let expected = r#"# HELP ready Whether it is ready.
# TYPE ready gauge
ready 1
# HELP requests_total Requests.
# TYPE requests_total counter
requests_total{part="router 1",operation="get",outcome="ok"} 7
requests_total{part="router 2",operation="get",outcome="ok"} 7
# HELP seconds Time.
# TYPE seconds histogram
seconds_bucket{part="router 1",operation="get",le="0.001"} 2
seconds_bucket{part="router 1",operation="get",le="2.5"} 6
seconds_bucket{part="router 1",operation="get",le="+Inf"} 7
seconds_sum{part="router 1",operation="get"} 4.25
seconds_count{part="router 1",operation="get"} 7
seconds_bucket{part="router 2",operation="get",le="0.001"} 2
seconds_bucket{part="router 2",operation="get",le="2.5"} 6
seconds_bucket{part="router 2",operation="get",le="+Inf"} 7
seconds_sum{part="router 2",operation="get"} 4.25
seconds_count{part="router 2",operation="get"} 7
"#;
        assert_eq!(text.to_string(), expected);
    }
}
