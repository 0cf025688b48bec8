//! [`Report`]: the metrics of one push, within the limits on series.

use std::collections::BTreeMap;

use prost::Message as _;
use trimaran_api::rest::clients::{ClientMetric, ClientSummary, MetricLabel};

use crate::otlp::{KeyValue, MetricsData};
use crate::summary;

/// The most series of one client instance.
const SERIES_MAX: usize = 1_000;
/// The most memory for one series, with its name and labels.
const SERIES_BYTES_MAX: usize = 2 * 1024;

/// The latest metrics of a client instance.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Report {
    /// The latency and the errors. Omitted series count too.
    pub summary: ClientSummary,
    /// The series that are kept, sorted by name and labels.
    pub metrics: Vec<ClientMetric>,
    /// The number of series that exceeded a limit.
    pub omitted: usize,
}

/// The error for a push that is not OpenTelemetry's `MetricsData`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the metrics are not in OpenTelemetry's Protobuf format: {0}")]
pub struct InvalidReport(prost::DecodeError);

impl Report {
    /// Decodes an uncompressed push. It temporarily needs up to 80 times the size of `payload`.
    ///
    /// Values that are not finite are skipped: Java's client sends NaN for an average without samples.
    ///
    /// # Errors
    /// Fails if the payload is malformed.
    pub fn decode(payload: &[u8]) -> Result<Self, InvalidReport> {
        let data = MetricsData::decode(payload).map_err(InvalidReport)?;
        let resources = data.resource_metrics.into_iter();
        let scopes = resources.flat_map(|resource| resource.scope_metrics);
        let mut report = Self::default();
        let mut series = BTreeMap::new();
        for metric in scopes.flat_map(|scope| scope.metrics) {
            let points = metric.gauge.or(metric.sum).unwrap_or_default();
            for point in points.data_points {
                let value = point.as_double.or(point.as_int.map(|value| value as f64));
                let Some(value) = value.filter(|value| value.is_finite()) else {
                    continue;
                };
                let mut labels: Vec<_> = point.attributes.into_iter().map(to_label).collect();
                labels.sort();
                labels.shrink_to_fit();
                if labels.is_empty() {
                    summary::add(&mut report.summary, &metric.name, value);
                }
                if series.len() < SERIES_MAX
                    && series_bytes(&metric.name, &labels) <= SERIES_BYTES_MAX
                {
                    series.insert((metric.name.clone(), labels), value);
                } else {
                    report.omitted += 1;
                }
            }
        }
        let metrics = series.into_iter();
        report.metrics = metrics
            .map(|((name, labels), value)| ClientMetric {
                name,
                labels,
                value,
            })
            .collect();
        Ok(report)
    }

    /// Omits the series that do not fit into `bytes_max`, and returns the memory of the others.
    pub(crate) fn shrink_to(&mut self, bytes_max: usize) -> usize {
        let mut bytes = 0;
        let count = self.metrics.len();
        self.metrics.retain(|metric| {
            let total = bytes + series_bytes(&metric.name, &metric.labels);
            if total <= bytes_max {
                bytes = total;
            }
            total <= bytes_max
        });
        self.metrics.shrink_to_fit();
        self.omitted += count - self.metrics.len();
        bytes
    }
}

fn to_label(attribute: KeyValue) -> MetricLabel {
    let value = attribute.value.unwrap_or_default();
    MetricLabel {
        name: attribute.key,
        value: match value.int_value {
            Some(number) => number.to_string(),
            None => value.string_value,
        },
    }
}

fn series_bytes(name: &str, labels: &[MetricLabel]) -> usize {
    let label_bytes =
        |label: &MetricLabel| size_of::<MetricLabel>() + label.name.len() + label.value.len();
    size_of::<ClientMetric>() + name.len() + labels.iter().map(label_bytes).sum::<usize>()
}

#[cfg(test)]
pub(crate) mod tests {
    use trimaran_api::rest::clients::ClientKind;

    use super::*;
    use crate::otlp::{DataPoints, Metric, NumberDataPoint, ResourceMetrics, ScopeMetrics};

    /// Decodes a push of gauges without labels.
    pub(crate) fn report(series: impl IntoIterator<Item = (String, f64)>) -> Report {
        let metrics = series.into_iter().map(|(name, value)| {
            let data_points = vec![NumberDataPoint {
                as_double: Some(value),
                ..NumberDataPoint::default()
            }];
            Metric {
                name,
                gauge: Some(DataPoints { data_points }),
                sum: None,
            }
        });
        let metrics = metrics.collect();
        let scope_metrics = vec![ScopeMetrics { metrics }];
        let resource_metrics = vec![ResourceMetrics { scope_metrics }];
        Report::decode(&MetricsData { resource_metrics }.encode_to_vec()).unwrap()
    }

    fn standard(name: &str, value: f64) -> (String, f64) {
        (format!("org.apache.kafka.{name}"), value)
    }

    #[test]
    fn sum_with_an_integer_label_is_decoded_and_a_truncated_one_is_rejected() {
        let payload = b"\x0a\x20\x12\x1e\x12\x1c\x0a\x01m\x3a\x17\x0a\x13\
                        \x31\x05\0\0\0\0\0\0\0\x3a\x08\x0a\x02id\x12\x02\x18\x03\x10\x02";
        let expected = ClientMetric {
            name: "m".to_owned(),
            labels: vec![MetricLabel {
                name: "id".to_owned(),
                value: "3".to_owned(),
            }],
            value: 5.0,
        };
        assert_eq!(Report::decode(payload).unwrap().metrics, [expected]);
        assert!(Report::decode(&payload[..payload.len() - 1]).is_err());
    }

    #[test]
    fn summary_has_the_latency_and_the_errors_of_the_whole_client() {
        let report = report([
            standard("producer.request.latency.avg", 2.5),
            standard("producer.request.latency.max", f64::NAN),
            standard("producer.record.error.total", 3.0),
            standard("producer.topic.record.error.total", 3.0),
            standard("producer.failed.authentication.total", 1.0),
        ]);
        let expected = ClientSummary {
            kind: Some(ClientKind::Producer),
            latency_avg_ms: Some(2.5),
            errors: Some(4),
            ..ClientSummary::default()
        };
        assert_eq!(report.summary, expected);
        assert_eq!((report.metrics.len(), report.omitted), (4, 0));
    }

    #[test]
    fn series_above_the_limits_are_counted_and_still_summarised() {
        let long = ("x".repeat(SERIES_BYTES_MAX), 1.0);
        let many = (0..SERIES_MAX).map(|index| (index.to_string(), 1.0));
        let last = standard("consumer.share.fetch.manager.fetch.latency.max", 9.0);
        let report = report([long].into_iter().chain(many).chain([last]));
        assert_eq!((report.metrics.len(), report.omitted), (SERIES_MAX, 2));
        assert_eq!(report.summary.kind, Some(ClientKind::ShareConsumer));
        assert_eq!(report.summary.latency_max_ms, Some(9.0));
    }
}
