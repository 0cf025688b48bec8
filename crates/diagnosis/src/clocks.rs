//! Finds the nodes whose clocks differ from those of the others.

use trimaran_api::problems::{Problem, Severity, kinds};

use crate::ClusterFacts;

/// Synchronised clocks differ by far less.
const NOTE_MS: i64 = 2_000;
/// The default timeout of a transaction, which a new coordinator measures against the old one's clock.
const DEGRADED_MS: i64 = 60_000;

/// Returns a problem for each node whose clock certainly differs from the median clock, with its name.
pub(crate) fn clock_problems(facts: &ClusterFacts) -> Vec<(String, Problem)> {
    let nodes = facts.features.iter().flat_map(|status| &status.nodes);
    let mut clocks: Vec<_> = nodes
        .filter_map(|node| Some((node.node.replacen('-', " ", 1), node.clock_offset?)))
        .collect();
    clocks.sort_by_key(|(_, offset)| offset.min_ms.midpoint(offset.max_ms));
    let Some((median_node, median)) = clocks.get(clocks.len() / 2) else {
        return Vec::new();
    };
    let problems = clocks.iter().filter_map(|(node, offset)| {
        let ahead_ms = offset.min_ms.saturating_sub(median.max_ms);
        let behind_ms = median.min_ms.saturating_sub(offset.max_ms);
        let skew_ms = ahead_ms.max(behind_ms);
        let severity = match skew_ms {
            ..NOTE_MS => return None,
            NOTE_MS..DEGRADED_MS => Severity::Note,
            DEGRADED_MS.. => Severity::Degraded,
        };
        let direction = if ahead_ms > 0 { "ahead of" } else { "behind" };
        let seconds = skew_ms / 1_000;
        let problem = Problem {
            kind: kinds::CLOCK_SKEW.to_owned(),
            severity,
            summary: format!("its clock is at least {seconds} s {direction} that of {median_node}"),
            cause:
                "the clocks are not synchronised; clock skew shifts record timestamps, retention, \
                    and the expiry of tokens and transactions"
                    .to_owned(),
            remedy: "synchronise the clocks of the nodes' hosts with NTP".to_owned(),
            partitions: 0,
        };
        Some((node.clone(), problem))
    });
    problems.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trimaran_api::controller::ClockOffset;
    use trimaran_metadata::ChangeReason;
    use trimaran_types::Timestamp;

    use crate::Verdict;
    use crate::test_facts::facts;

    /// Returns the health if a controller queries two brokers at time 0. Each pair has the time that a
    /// broker reports, and the time at which its response arrives.
    fn health(brokers: [(i64, i64); 2]) -> String {
        let full_isr = (Some(1), &[1, 2, 3][..], ChangeReason::Created);
        let mut facts = facts(&[], full_isr, [Some(50), Some(60)]);
        let offsets = brokers.map(|(remote, received)| {
            ClockOffset::measure(Timestamp(0), Timestamp(remote), Timestamp(received))
        });
        let features = json!({ "metadata_version": 4, "nodes": [
            { "node": "controller-1", "clock_offset": ClockOffset::default() },
            { "node": "broker-1", "clock_offset": offsets[0] },
            { "node": "broker-2", "clock_offset": offsets[1] },
            { "node": "broker-3" },
        ]});
        facts.features = Some(serde_json::from_value(features).unwrap());
        Verdict::from_facts(&facts).text()
    }

    #[test]
    fn slow_requests_and_responses_are_not_clock_skew() {
        let text = health([(1, 90_000), (89_999, 90_000)]);
        assert!(!text.contains("clock"), "{text}");
    }

    #[test]
    fn only_the_node_that_differs_from_the_majority_is_named() {
        for (brokers, state, expected) in [
            (
                [(1, 2), (5_500, 2)],
                "HEALTHY",
                "note: broker 2: its clock is at least 5 s ahead",
            ),
            (
                [(90_500, 2), (90_500, 2)],
                "DEGRADED",
                "controller 1: its clock is at least 90 s behind",
            ),
        ] {
            let text = health(brokers);
            assert!(text.starts_with(state) && text.contains(expected), "{text}");
            assert_eq!(text.matches("its clock").count(), 1, "{text}");
        }
    }
}
