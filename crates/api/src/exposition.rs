//! [`exposition`]: renders the metrics page in the format that the client requests.
//!
//! Nodes produce OpenMetrics. The default response format is Prometheus' text format, which names a
//! counter like its samples (with `_total`) and has no end marker.

use std::collections::HashSet;

use http::HeaderMap;

use crate::accept::accepted_media_types;

/// OpenMetrics 1.0.
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
/// Prometheus' text format.
const PROMETHEUS: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Returns the content type and the page for a request with `headers`, given the page in
/// OpenMetrics format.
pub fn exposition(headers: &HeaderMap, open_metrics: String) -> (&'static str, String) {
    let media_types = accepted_media_types(headers).unwrap_or_default();
    let prefers_open_metrics =
        media_types
            .iter()
            .find_map(|media_type| match media_type.as_str() {
                "application/openmetrics-text" => Some(true),
                "text/plain" | "text/*" | "*/*" => Some(false),
                _ => None,
            });
    if prefers_open_metrics == Some(true) {
        return (OPEN_METRICS, open_metrics);
    }
    (PROMETHEUS, prometheus_text(&open_metrics))
}

fn prometheus_text(open_metrics: &str) -> String {
    let counters: HashSet<&str> = open_metrics
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE ")?.strip_suffix(" counter"))
        .collect();
    let mut text = String::with_capacity(open_metrics.len() + 16 * counters.len());
    for line in open_metrics.lines() {
        let mut tokens = line.splitn(4, ' ');
        let tokens = (tokens.next(), tokens.next(), tokens.next(), tokens.next());
        match tokens {
            (Some("#"), Some("EOF" | "UNIT"), ..) => continue,
            (Some("#"), Some(keyword), Some(name), Some(rest)) if counters.contains(name) => {
                text.extend(["# ", keyword, " ", name, "_total ", rest]);
            }
            _ => text.push_str(line),
        }
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use http::{HeaderValue, header};

    use super::*;

    const PAGE: &str = "# HELP a_bytes Bytes.\n# TYPE a_bytes counter\na_bytes_total{b=\"c d\"} 1\n\
                        # HELP a_age_seconds Age.\n# TYPE a_age_seconds gauge\n\
                        # UNIT a_age_seconds seconds\na_age_seconds 2\n# EOF\n";

    #[test]
    fn accept_header_selects_the_metrics_format() {
        for (accept, is_open_metrics) in [
            ("", false),
            ("*/*", false),
            ("text/plain", false),
            ("text/html, */*;q=0.1", false),
            ("application/json", false),
            ("application/openmetrics-text", true),
            (
                "text/plain;version=0.0.4;q=0.3, application/openmetrics-text;version=1.0.0;q=0.6",
                true,
            ),
            (
                "application/openmetrics-text;q=0.2, text/plain;version=0.0.4",
                false,
            ),
        ] {
            let accept = HeaderValue::from_static(accept);
            let headers = HeaderMap::from_iter([(header::ACCEPT, accept.clone())]);
            let (content_type, page) = exposition(&headers, PAGE.to_owned());
            let (expected, has_eof) = if is_open_metrics {
                (OPEN_METRICS, true)
            } else {
                (PROMETHEUS, false)
            };
            assert_eq!(
                (content_type, page.ends_with("# EOF\n")),
                (expected, has_eof),
                "{accept:?}"
            );
        }
    }

    #[test]
    fn prometheus_text_adds_total_to_counter_names() {
        let expected = "# HELP a_bytes_total Bytes.\n# TYPE a_bytes_total counter\n\
                        a_bytes_total{b=\"c d\"} 1\n# HELP a_age_seconds Age.\n\
                        # TYPE a_age_seconds gauge\na_age_seconds 2\n";
        assert_eq!(prometheus_text(PAGE), expected);
    }
}
