//! Formats a rebalance plan as human-readable text.

use indicatif::HumanBytes;
use trimaran_api::controller::{BrokerLoad, RebalancePlan};
use trimaran_api::rest::PlannedReassignment;

use crate::output::{grouped, list, table};

/// Maximum number of reassignments listed individually.
const LISTED_REASSIGNMENTS_MAX: usize = 50;

pub(super) fn format_plan(plan: &RebalancePlan) -> String {
    let row = |load: &BrokerLoad| {
        vec![
            format!("broker-{}", load.broker_id),
            load.rack.clone().unwrap_or_else(|| "-".to_owned()),
            format_count_change(load.replicas, load.replicas_after),
            format_count_change(load.preferred, load.preferred_after),
            format_change_with(load.bytes, load.bytes_after, |it| {
                HumanBytes(it).to_string()
            }),
        ]
    };
    let header = ["NODE", "RACK", "REPLICAS", "LEADS", "DATA"];
    let mut text = table(&header, plan.brokers.iter().map(row).collect());
    let moves = &plan.plan.data;
    if let Some(warning) = omissions(plan) {
        text.push_str(&format!("\n\n{warning}"));
    } else if moves.is_empty() {
        text.push_str("\n\nThe cluster is balanced; nothing has to move.");
    }
    if moves.is_empty() {
        return text;
    }
    let row = |reassignment: &PlannedReassignment| {
        let brokers = |brokers: &Option<Vec<_>>| list(brokers.as_deref().unwrap_or_default());
        vec![
            format!("{}-{}", reassignment.topic_name, reassignment.partition_id),
            brokers(&reassignment.from),
            brokers(&reassignment.replicas),
        ]
    };
    let rows = moves
        .iter()
        .take(LISTED_REASSIGNMENTS_MAX)
        .map(row)
        .collect();
    text.push_str("\n\n");
    text.push_str(&table(&["PARTITION", "FROM", "TO"], rows));
    if let Some(more @ 1..) = moves.len().checked_sub(LISTED_REASSIGNMENTS_MAX) {
        text.push_str(&format!("\nand {} more", grouped(more)));
    }
    if plan.has_more {
        text.push_str("\nMore reassignments will follow once these complete.");
    }
    text.push_str("\n\nNothing has been moved. To apply the plan: trimaran rebalance --execute");
    text
}

/// Says what the plan leaves undone.
pub(super) fn omissions(plan: &RebalancePlan) -> Option<String> {
    let mut lines = Vec::from_iter(out_of_service(plan));
    if !plan.waiting.is_empty() {
        lines.push(
            "Some moves wait for space. Free some or add a broker, and rebalance again:".to_owned(),
        );
        lines.extend(plan.waiting.iter().map(|reason| format!("  {reason}")));
    }
    (!lines.is_empty()).then(|| lines.join("\n"))
}

/// Says which brokers keep replicas although they are out of service.
fn out_of_service(plan: &RebalancePlan) -> Option<String> {
    let first = plan.out_of_service.first()?;
    Some(format!(
        "Replicas stay on brokers that are out of service: {}. Start them, or if one is lost: \
         trimaran broker drain {first}",
        list(&plan.out_of_service)
    ))
}

fn format_count_change(before: usize, after: usize) -> String {
    format_change_with(before, after, grouped)
}

fn format_change_with<T: PartialEq>(
    before: T,
    after: T,
    format_value: impl Fn(T) -> String,
) -> String {
    if before == after {
        format_value(before)
    } else {
        format!("{} -> {}", format_value(before), format_value(after))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plan_shows_broker_load_before_and_after() {
        let plan: RebalancePlan = serde_json::from_value(serde_json::json!({
            "plan": { "planned_for": [1, 2], "data": [
                { "topic_name": "t", "partition_id": 0, "from": [1], "replicas": [2] },
            ]},
            "has_more": false, "stuck": [],
            "brokers": [{ "broker_id": 1, "rack": null, "replicas": 1200, "preferred": 2,
                          "replicas_after": 1199, "preferred_after": 2,
                          "bytes": 3221225472_u64, "bytes_after": 1073741824 }],
        }))
        .unwrap();
        let text = format_plan(&plan);
        assert!(
            text.contains("broker-1  -     1,200 -> 1,199  2      3.00 GiB -> 1.00 GiB"),
            "{text}"
        );
        assert!(text.contains("t-0        1     2"), "{text}");
    }
}
