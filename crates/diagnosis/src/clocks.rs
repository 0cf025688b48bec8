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
    // A process with both roles has one clock, and is named after its broker.
    let combined = nodes.clone().filter(|node| node.is_combined);
    let duplicates: Vec<_> = combined
        .map(|broker| broker.node.replacen("broker", "controller", 1))
        .collect();
    let mut clocks: Vec<_> = nodes
        .filter(|node| !duplicates.contains(&node.node))
        .filter_map(|node| Some((node.node.replacen('-', " ", 1), node.clock_offset?)))
        .collect();
    clocks.sort_by_key(|(_, offset)| offset.min_ms.midpoint(offset.max_ms));
    let Some((upper_node, upper)) = clocks.get(clocks.len() / 2) else {
        return Vec::new();
    };
    // Of two equal groups of clocks, either may be right, so each is compared with the other.
    let (lower_node, lower) = &clocks[(clocks.len() - 1) / 2];
    let problems = clocks.iter().filter_map(|(node, offset)| {
        let ahead_ms = offset.min_ms.saturating_sub(lower.max_ms);
        let behind_ms = upper.min_ms.saturating_sub(offset.max_ms);
        let skew_ms = ahead_ms.max(behind_ms);
        let severity = match skew_ms {
            ..NOTE_MS => return None,
            NOTE_MS..DEGRADED_MS => Severity::Note,
            DEGRADED_MS.. => Severity::Degraded,
        };
        let (direction, median_node) = match ahead_ms > behind_ms {
            true => ("ahead of", lower_node),
            false => ("behind", upper_node),
        };
        let seconds = skew_ms / 1_000;
        let problem = Problem {
            kind: kinds::CLOCK_SKEW.to_owned(),
            severity,
            summary: format!("its clock is at least {seconds} s {direction} that of {median_node}"),
            cause:
                "the clocks are not synchronised; the cluster follows the majority, but a wrong clock \
                    delays retention on its node, and shifts the expiry of credentials there"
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

    /// Returns the nodes that are named, if each clock is ahead by the given number of minutes.
    fn named(nodes: &[(&str, bool, i64)]) -> Vec<String> {
        let full_isr = (Some(1), &[1, 2, 3][..], ChangeReason::Created);
        let mut facts = facts(&[], full_isr, [Some(50), Some(60)]);
        let nodes = nodes.iter().map(|(node, is_combined, minutes)| {
            let offset = json!({ "min_ms": minutes * 60_000, "max_ms": minutes * 60_000 });
            json!({ "node": node, "is_combined": is_combined, "clock_offset": offset })
        });
        let features = json!({ "metadata_version": 4, "nodes": Vec::from_iter(nodes) });
        facts.features = Some(serde_json::from_value(features).unwrap());
        let problems = super::clock_problems(&facts).into_iter();
        problems.map(|(node, _)| node).collect()
    }

    #[test]
    fn combined_node_counts_once() {
        let nodes = [
            ("controller-1", false, 0),
            ("broker-1", true, 0),
            ("broker-2", false, -9),
            ("broker-3", false, -9),
        ];
        assert_eq!(named(&nodes), ["broker 1"]);
    }

    #[test]
    fn both_of_two_differing_clocks_are_named() {
        let nodes = [("controller-1", false, 0), ("broker-2", false, 9)];
        assert_eq!(named(&nodes), ["controller 1", "broker 2"]);
    }
}
