//! The problems of TLS certificates. Brokers apply these rules to their own certificates, and the
//! verdict applies them to the controllers'.

use trimaran_api::controller::{CertificateStatus, NodeFeatures};
use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_types::Timestamp;

use crate::ClusterFacts;
use crate::text::counted;

const HOUR_MS: u64 = 60 * 60 * 1_000;
const DAY_MS: u64 = 24 * HOUR_MS;
/// A certificate is reported when it has at most this long left.
const WARNING_MS: u64 = 30 * DAY_MS;

/// Returns the problems of a certificate: an expiry within 30 days or in the past, and a failed reload.
pub fn certificate_problems(status: &CertificateStatus, now: Timestamp) -> Vec<Problem> {
    let reload = status.reload_error.as_ref().map(|error| Problem {
        kind: kinds::CERTIFICATE.to_owned(),
        severity: Severity::Degraded,
        summary: "the certificate files cannot be reloaded; the previous ones stay in use, but a \
                  restart would fail"
            .to_owned(),
        cause: error.clone(),
        remedy: "repair or restore the files; the node reloads them within seconds".to_owned(),
        partitions: 0,
    });
    expiry_problem(status, now)
        .into_iter()
        .chain(reload)
        .collect()
}

fn expiry_problem(status: &CertificateStatus, now: Timestamp) -> Option<Problem> {
    let has_expired = status.expires_at.0 <= now.0;
    let distance_ms = status.expires_at.0.abs_diff(now.0);
    let when = match has_expired {
        true => format!("expired {} ago", rough_duration(distance_ms)),
        false if distance_ms <= WARNING_MS => format!("expires in {}", rough_duration(distance_ms)),
        false => return None,
    };
    let (noun, cause, remedy) = match status.is_authority {
        true => (
            "CA certificate",
            "clients reject the certificates that an expired CA has issued",
            "add a new CA to the truststores of all nodes and clients, replace the certificates \
             that the old CA has issued, and then remove the old CA; no restart is needed",
        ),
        false => (
            "certificate",
            "clients and other nodes cannot connect to a node whose certificate has expired",
            "replace the keystore file, for example with `trimaran certs create-node NAME --force`, \
             or renew the secret that it is mounted from; no restart is needed",
        ),
    };
    Some(Problem {
        kind: kinds::CERTIFICATE.to_owned(),
        // A truststore may still contain an expired CA that nothing depends on.
        severity: match has_expired && !status.is_authority {
            true => Severity::Critical,
            false => Severity::Degraded,
        },
        summary: format!("the {noun} {} {when}", status.subject),
        cause: cause.to_owned(),
        remedy: remedy.to_owned(),
        partitions: 0,
    })
}

fn rough_duration(ms: u64) -> String {
    let count = |unit_ms: u64| usize::try_from(ms / unit_ms).unwrap_or(usize::MAX);
    match ms {
        ..HOUR_MS => "less than an hour".to_owned(),
        HOUR_MS..DAY_MS => counted(count(HOUR_MS), "hour"),
        DAY_MS.. => counted(count(DAY_MS), "day"),
    }
}

/// Returns each controller's problems, with its name: those of its certificates, and its panics.
pub(crate) fn controller_problems(facts: &ClusterFacts) -> Vec<(String, Problem)> {
    let of_node = |node: &NodeFeatures| {
        let status = node.certificate.iter();
        let problems = status.flat_map(|status| certificate_problems(status, facts.now));
        let problems = problems.chain(node.panics.clone().map(Problem::panic));
        let problems = problems.chain(node.limits.iter().cloned());
        Vec::from_iter(problems.map(|problem| (node.node.replacen('-', " ", 1), problem)))
    };
    let nodes = facts.features.iter().flat_map(|status| &status.nodes);
    nodes.flat_map(of_node).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trimaran_metadata::ChangeReason;

    use super::*;
    use crate::test_facts::facts;
    use crate::{HealthState, Verdict};

    fn verdict(hours_left: i64, is_authority: bool, reload_error: Option<&str>) -> Verdict {
        let full_isr = (Some(1), &[1, 2, 3][..], ChangeReason::Created);
        let mut facts = facts(&[], full_isr, [Some(50), Some(60)]);
        let certificate = CertificateStatus {
            expires_at: Timestamp(facts.now.0 + hours_left * 3_600_000),
            subject: "CN=x".to_owned(),
            is_authority,
            reload_error: reload_error.map(str::to_owned),
        };
        let node = json!({
            "node": "controller-2", "version": "1", "metadata_version_max": 4,
            "certificate": certificate,
        });
        let features = json!({ "metadata_version": 4, "nodes": [node] });
        facts.features = Some(serde_json::from_value(features).unwrap());
        Verdict::from_facts(&facts)
    }

    #[test]
    fn controller_certificate_affects_health_from_30_days_before_its_expiry() {
        use HealthState::{Critical, Degraded, Healthy};
        for (hours_left, is_authority, state, text) in [
            (30 * 24 + 1, false, Healthy, "HEALTHY"),
            (
                30 * 24,
                false,
                Degraded,
                "controller 2: the certificate CN=x expires in 30 days",
            ),
            (
                1,
                true,
                Degraded,
                "the CA certificate CN=x expires in 1 hour",
            ),
            (0, false, Critical, "expired less than an hour ago"),
            (-48, true, Degraded, "expired 2 days ago"),
        ] {
            let verdict = verdict(hours_left, is_authority, None);
            assert_eq!(verdict.state, state, "{hours_left}");
            assert!(verdict.text().contains(text), "{}", verdict.text());
        }
    }

    #[test]
    fn failed_reload_degrades_health_and_shows_its_cause() {
        let verdict = verdict(365 * 24, false, Some("the file is empty"));
        assert_eq!(verdict.state, HealthState::Degraded);
        assert!(verdict.text().contains("why: the file is empty"));
    }

    #[test]
    fn panic_of_any_controller_degrades_health() {
        let full_isr = (Some(1), &[1, 2, 3][..], ChangeReason::Created);
        let mut facts = facts(&[], full_isr, [Some(50), Some(60)]);
        let node = json!({ "node": "controller-2", "panics": "the first in feed.rs" });
        let features = json!({ "metadata_version": 4, "nodes": [node] });
        facts.features = Some(serde_json::from_value(features).unwrap());
        let verdict = Verdict::from_facts(&facts);
        assert_eq!(verdict.state, HealthState::Degraded);
        assert!(format!("{verdict:?}").contains("bug in Trimaran"));
    }
}
