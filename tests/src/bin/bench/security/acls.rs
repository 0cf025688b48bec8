//! The ACLs of a cluster that 500 teams share, and their installation.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use trimaran_api::rest::security::AclBinding;
use trimaran_security::acl::{Acl, Operation, PatternType, Permission, ResourceType, WILDCARD};
use trimaran_tests::cluster::Cluster;
use trimaran_tests::until;

use super::setup::USER;

const TEAMS: u32 = 500;
/// The team of [`USER`] and of the topics.
const MEASURED_TEAM: u32 = 250;
const ACLS_PER_REQUEST: usize = 1_000;
const TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the only ACL that [`USER`] needs.
pub(super) fn of_user() -> Acl {
    let prefix = format!("team-{MEASURED_TEAM}.");
    prefixed(ResourceType::Topic, &prefix, USER, Operation::All)
}

/// Returns 10,000 ACLs, which include [`of_user`].
pub(super) fn of_all_teams() -> Vec<Acl> {
    (0..TEAMS).flat_map(of_team).collect()
}

/// Returns 20 ACLs. Literal names, two prefixes and the wildcard cover each of the measured topics,
/// so a decision reads patterns of every kind.
fn of_team(team: u32) -> Vec<Acl> {
    use Operation::{All, Describe, Read, Write};
    use ResourceType::{Group, Topic, TransactionalId};

    let name = |suffix: &str| format!("team-{team}.{suffix}");
    let [app, analytics, contractor] =
        ["app", "analytics", "contractor"].map(|role| format!("team-{team}-{role}"));
    let mut acls = vec![
        prefixed(Topic, &name(""), &app, All),
        prefixed(Group, &name(""), &app, Read),
        prefixed(TransactionalId, &name(""), &app, Write),
        prefixed(Topic, &name("orders."), &analytics, Read),
        prefixed(Topic, &name(""), &contractor, Read),
        Acl {
            permission: Permission::Deny,
            ..prefixed(Topic, &name("payments."), &contractor, All)
        },
        Acl {
            host: format!("10.{}.{}.0/24", team / 256, team % 256),
            ..literal(Group, &name("reports"), &analytics, Read)
        },
        match team % 25 {
            0 => literal(Topic, WILDCARD, &format!("monitor-{team}"), Describe),
            _ => literal(Group, &name("trial"), &contractor, Read),
        },
    ];
    let topics = [
        "orders.created",
        "orders.shipped",
        "payments.settled",
        "stock",
        "returns",
        "clicks",
    ];
    for (number, topic) in (1..).zip(topics) {
        let reader = format!("team-{}-app", (team + 37 * number) % TEAMS);
        acls.extend([Read, Describe].map(|it| literal(Topic, &name(topic), &reader, it)));
    }
    acls
}

fn literal(resource_type: ResourceType, name: &str, user: &str, operation: Operation) -> Acl {
    Acl {
        resource_type,
        resource_name: name.to_owned(),
        pattern_type: PatternType::Literal,
        principal: format!("User:{user}"),
        host: WILDCARD.to_owned(),
        operation,
        permission: Permission::Allow,
    }
}

fn prefixed(resource_type: ResourceType, prefix: &str, user: &str, operation: Operation) -> Acl {
    Acl {
        pattern_type: PatternType::Prefixed,
        ..literal(resource_type, prefix, user, operation)
    }
}

/// Replaces all ACLs of the cluster, and waits until every broker lists as many as `acls` has.
pub(super) async fn replace(cluster: &Cluster, acls: &[Acl]) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    let path = format!("/v3/clusters/{}/acls", admin.cluster_id().await?);
    let all = "resource_type=ANY&pattern_type=ANY&operation=ANY&permission=ANY";
    let deleted = rest.delete(&format!("{path}?{all}")).await?;
    ensure!(deleted.is_success(), "deleting the ACLs returned {deleted}");
    for acls in acls.chunks(ACLS_PER_REQUEST) {
        let data: Vec<AclBinding> = acls.iter().cloned().map(AclBinding::from).collect();
        let body = json!({ "data": data });
        let created = rest.post(&format!("{path}:batch"), &body).await?;
        ensure!(created.is_success(), "creating ACLs returned {created}");
    }
    for broker in rest.brokers() {
        until(&format!("the ACLs at {broker}"), TIMEOUT, async || {
            // The list is too long for the timeout of `Rest::get_at`.
            let response = cluster
                .http()
                .get(cluster.url(broker, &path))
                .send()
                .await?;
            let listed: Value = response.error_for_status()?.json().await?;
            let count = listed["data"].as_array().map(Vec::len);
            Ok((count == Some(acls.len())).then_some(()))
        })
        .await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use trimaran_security::acl::AclSet;

    use super::*;

    #[test]
    fn teams_have_ten_thousand_distinct_acls_including_the_users() {
        let acls: AclSet = of_all_teams().into_iter().collect();
        assert_eq!(acls.len(), 10_000);
        assert!(acls.contains(&of_user()));
    }
}
