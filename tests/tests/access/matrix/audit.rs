//! Compares the brokers' audit logs with the requests of the matrix.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use serde_json::Value;
use trimaran_tests::cluster::{Cluster, NodeName};
use trimaran_tests::until;

use super::case::{Case, Role};
use super::client::Client;
use super::{INTRUDER, Mode};
use crate::access::TIMEOUT;

/// The events of both brokers, by the name of the user.
type Events = BTreeMap<String, Vec<Value>>;

/// Waits until the audit logs show every denial and change, and `failed_logins` failed logins.
pub(super) async fn check(
    cluster: &Cluster,
    client: &Client<'_>,
    cases: &[Case<'_>],
    mode: Mode,
    failed_logins: usize,
) -> Result<()> {
    until("the audit log", TIMEOUT, async || {
        let events = read_events(cluster)?;
        let mut problems = Vec::new();
        for case in cases {
            let own = events.get(&case.caller()).map_or(&[][..], Vec::as_slice);
            if !is_recorded(client, case, own, mode) {
                let own: Vec<_> = own
                    .iter()
                    .filter(|it| it["event"] != "login")
                    .take(2)
                    .map(Value::to_string)
                    .collect();
                problems.push(format!("{} by {}: {own:?}", case.row, case.caller()));
            }
        }
        ensure!(
            problems.is_empty(),
            "wrong events:\n{}",
            problems.join("\n")
        );
        let failures = events.get(INTRUDER).into_iter().flatten();
        let failures = failures
            .filter(|event| event["event"] == "login_failed")
            .count();
        ensure!(
            failures == failed_logins,
            "{failures} of {failed_logins} failed logins"
        );
        Ok(Some(()))
    })
    .await
}

fn read_events(cluster: &Cluster) -> Result<Events> {
    let mut events = Events::new();
    for broker in [1, 2] {
        let log = cluster.node(NodeName::Broker(broker))?.log();
        for line in log.lines().filter(|line| line.starts_with('{')) {
            let event: Value = serde_json::from_str(line)?;
            let principal = event["principal"]
                .as_str()
                .and_then(|name| name.strip_prefix("User:"));
            let user = principal.or(event["user"].as_str()).unwrap_or_default();
            events.entry(user.to_owned()).or_default().push(event);
        }
    }
    Ok(events)
}

/// Returns whether `events`, which are those of the case's caller, are the expected ones.
fn is_recorded(client: &Client<'_>, case: &Case<'_>, events: &[Value], mode: Mode) -> bool {
    let of_kind = |kind: &'static str| events.iter().filter(move |event| event["event"] == kind);
    let is_denial = |event: &Value| match case.role {
        Role::Permitted { .. } => false,
        Role::Lacking(need) => need.alternatives.iter().any(|(operation, resource_type)| {
            event["operation"] == operation.name()
                && event["resource_type"] == resource_type.name()
                && (event["resource_name"] == case.resources.acl_name(*resource_type)
                    || event["resource_name"] == "*")
        }),
    };
    let outcome = if case.row.failure.is_some() {
        "failure"
    } else {
        "success"
    };
    let is_change_recorded = case.row.action.is_none_or(|action| {
        of_kind("change").any(|event| event["action"] == action && event["outcome"] == outcome)
    });
    match (case.role, mode) {
        (Role::Permitted { .. }, _) => is_change_recorded && of_kind("denied").count() == 0,
        (Role::Lacking(need), Mode::Enforce) => {
            let expected = if need.otherwise.is_denial() {
                client.forms(case.row).len()
            } else {
                0
            };
            of_kind("denied").filter(|event| is_denial(event)).count() >= expected
                && of_kind("change").count() == 0
        }
        (Role::Lacking(need), Mode::Report) => {
            let is_reported = !need.otherwise.is_denial() || of_kind("would_deny").any(is_denial);
            is_reported && is_change_recorded && of_kind("denied").count() == 0
        }
    }
}
