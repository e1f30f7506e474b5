//! Custom and external metrics from the cluster's metrics APIs, in addition to the resource usage that nodes report.

use serde_json::Value;
use xebec_model::Quantity;
use xebec_model::value::{list, text};

use super::ClusterState;

/// A request to a metrics API.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MetricQuery {
    /// The API group.
    pub group: &'static str,
    /// The path segments after the group version.
    pub path: Vec<String>,
    /// The selectors for objects and series, by query parameter name.
    pub selectors: Vec<(&'static str, String)>,
}

/// One value from a metrics API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetricValue {
    /// The name of the described object; empty for an external metric.
    pub object: String,
    /// In thousandths.
    pub milli: i64,
}

/// The values returned for a query, or the error.
pub type MetricResult = Result<Vec<MetricValue>, String>;

impl ClusterState {
    /// Replaces the cached results of metrics queries.
    pub fn set_metrics(&mut self, results: impl IntoIterator<Item = (MetricQuery, MetricResult)>) {
        self.metrics = results.into_iter().collect();
    }

    /// Returns the last result of a query, or `None` if it has not been sent yet.
    pub fn metric(&self, query: &MetricQuery) -> Option<&MetricResult> {
        self.metrics.get(query)
    }
}

/// Parses the value list in a metrics API response.
pub fn read_metrics(response: &Value) -> MetricResult {
    let value = |item: &Value| {
        let quantity = Quantity::parse(text(item, "/value")?).ok()?;
        let object = text(item, "/describedObject/name").unwrap_or_default().to_owned();
        Some(MetricValue { object, milli: quantity.milli_value() })
    };
    let values: Option<Vec<MetricValue>> = list(response, "/items").iter().map(value).collect();
    values.ok_or_else(|| "the response contains an item without a valid value".to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn custom_and_external_metric_values_are_parsed() {
        let of_pod =
            json!({"describedObject": {"kind": "Pod", "name": "web-0"}, "metric": {"name": "hits"}, "value": "1500m"});
        let external = json!({"metricName": "queue", "metricLabels": {}, "value": "7"});
        let read = read_metrics(&json!({"items": [of_pod, external]})).unwrap();
        let read: Vec<(&str, i64)> = read.iter().map(|value| (value.object.as_str(), value.milli)).collect();
        assert_eq!(read, [("web-0", 1500), ("", 7000)]);
        assert!(read_metrics(&json!({"items": [{"value": "much"}]})).is_err());
    }
}
