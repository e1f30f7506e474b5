//! Writes the Prometheus text format.

use std::fmt::Write;

/// A metrics document, built one family at a time.
pub(super) struct MetricsText {
    text: String,
    /// The timestamp of all samples, in Unix milliseconds. If `None`, samples have no timestamp.
    measured: Option<i64>,
}

/// A sample's labels and value.
pub(super) type Sample = (String, String);

impl MetricsText {
    pub(super) fn new(measured: Option<i64>) -> MetricsText {
        MetricsText { text: String::new(), measured }
    }

    /// Adds a metric family with its name, type, help text and samples.
    pub(super) fn family(&mut self, (name, kind): (&str, &str), help: &str, samples: impl IntoIterator<Item = Sample>) {
        let time = self.measured.map(|time| format!(" {time}")).unwrap_or_default();
        let mut page = format!("# HELP {name} {help}\n# TYPE {name} {kind}\n");
        for (labels, value) in samples {
            let labels = if labels.is_empty() { labels } else { format!("{{{labels}}}") };
            writeln!(page, "{name}{labels} {value}{time}").expect("writing to a String cannot fail");
        }
        self.text.push_str(&page);
    }

    pub(super) fn into_text(self) -> String {
        self.text
    }
}

pub(super) fn labels(pairs: &[(&str, &str)]) -> String {
    let escaped = |text: &str| text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
    pairs.iter().map(|(name, value)| format!("{name}=\"{}\"", escaped(value))).collect::<Vec<_>>().join(",")
}

/// Formats a count of fractions of a second as decimal seconds.
pub(super) fn seconds(parts: u64, per_second: u64) -> String {
    let digits = per_second.ilog10() as usize;
    format!("{}.{:0digits$}", parts / per_second, parts % per_second)
}

/// Formats CPU time in nanoseconds as seconds.
pub(super) fn cpu(nanoseconds: u64) -> String {
    seconds(nanoseconds, 1_000_000_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fractions_are_zero_padded_and_labels_escaped() {
        assert_eq!((cpu(2_000_000_005), seconds(1500, 1000)), ("2.000000005".to_owned(), "1.500".to_owned()));
        assert_eq!(labels(&[("image", "a\"b\\"), ("pod", "p")]), r#"image="a\"b\\",pod="p""#);
    }
}
