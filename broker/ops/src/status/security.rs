//! [`SecurityStatus`]: the problems and metrics of certificates, identity providers and the audit log.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tokio::time::Instant;
use trimaran_api::controller::CertificateStatus;
use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_broker_cluster::wall_clock;
use trimaran_diagnosis::certificate_problems;
use trimaran_transport::{CertificateInfo, Tls, TlsStatus};
use trimaran_types::Timestamp;

use crate::security::{AuthorizerMode, ListenerSecurity, Security};

/// How long lost audit events are reported after a report has first noticed them.
const AUDIT_LOSS_HOLD: Duration = Duration::from_secs(10 * 60);

/// The security components of a broker whose state is reported.
#[derive(Debug)]
pub struct SecurityStatus {
    security: Arc<Security>,
    /// The certificates of each TLS listener, by listener name.
    tls: Vec<(String, Tls)>,
    pub(super) listeners: Vec<Arc<ListenerSecurity>>,
    audit_losses: Mutex<AuditLosses>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct CertificateLabels {
    listener: String,
    certificate: &'static str,
}

impl SecurityStatus {
    /// `tls` holds the name and the certificates of every TLS listener, and `listeners` all client
    /// listeners.
    pub fn new(
        security: Arc<Security>,
        tls: Vec<(String, Tls)>,
        listeners: Vec<Arc<ListenerSecurity>>,
    ) -> Self {
        Self {
            security,
            tls,
            listeners,
            audit_losses: Mutex::default(),
        }
    }

    /// Returns the current problems. Listeners that share a certificate share its problems.
    pub(super) fn problems(&self) -> Vec<Problem> {
        let now = wall_clock::now();
        let mut problems = Vec::new();
        for (_, tls) in &self.tls {
            for problem in tls_problems(&tls.status(), now) {
                if !problems.contains(&problem) {
                    problems.push(problem);
                }
            }
        }
        problems.extend(self.listeners.iter().filter_map(|it| jwks_problem(it)));
        let dropped = self.security.audit.dropped();
        problems.extend(self.audit_losses.lock().problem(dropped, Instant::now()));
        problems.extend(self.migration_notes());
        problems
    }

    fn migration_notes(&self) -> Vec<Problem> {
        let note = |summary: String, cause: &str, remedy: &str| Problem {
            kind: kinds::SECURITY_MIGRATION.to_owned(),
            severity: Severity::Note,
            summary,
            cause: cause.to_owned(),
            remedy: remedy.to_owned(),
            partitions: 0,
        };
        let mut notes = Vec::new();
        let mixed = self.tls.iter().filter(|(_, tls)| tls.allows_plaintext());
        let mixed: Vec<&str> = mixed.map(|(name, _)| name.as_str()).collect();
        if !mixed.is_empty() {
            notes.push(note(
                format!(
                    "plaintext without a login is still accepted on {}",
                    mixed.join(", ")
                ),
                "ssl.allow.plaintext is set",
                "move the clients that `trimaran clients --plaintext` lists to TLS; then remove \
                 ssl.allow.plaintext from all nodes, and restart them one by one",
            ));
        }
        if self.security.mode() != self.security.mode {
            notes.push(note(
                "every client that connects may do everything".to_owned(),
                "the configuration names no authoriser, super user or administrator",
                "set super.users to enforce ACLs, or authorizer.mode=off to remove this note",
            ));
        }
        if self.security.mode() == AuthorizerMode::Report {
            notes.push(note(
                "ACLs are not enforced".to_owned(),
                "authorizer.mode is report",
                "add ACLs until the audit log shows no would_deny events; then set authorizer.mode \
                 to enforce, and restart the brokers one by one",
            ));
        }
        notes
    }

    /// Adds the security metrics to the root registry, under their full names.
    pub(super) fn register_metrics(&self, registry: &mut Registry) {
        ListenerSecurity::register_metrics(&self.listeners, registry);
        if self.security.audit.is_enabled() {
            registry.register(
                "trimaran_audit_events_dropped",
                "Events that could not be written to the audit log",
                ConstCounter::new(self.security.audit.dropped()),
            );
        }
        if self.tls.is_empty() {
            return;
        }
        let expiries = Family::<CertificateLabels, Gauge>::default();
        for (listener, tls) in &self.tls {
            let status = tls.status();
            let own = Some(&status.certificate);
            for (certificate, info) in [("own", own), ("authority", first_to_expire(&status))] {
                if let Some(info) = info {
                    let listener = listener.clone();
                    let labels = CertificateLabels {
                        listener,
                        certificate,
                    };
                    expiries
                        .get_or_create(&labels)
                        .set(timestamp(info.not_after).0 / 1_000);
                }
            }
        }
        registry.register(
            "trimaran_tls_certificate_expiry_timestamp_seconds",
            "When a listener's own certificate, or the first of its trusted authorities, expires",
            expiries,
        );
    }
}

/// Returns the trusted authority whose certificate expires first.
fn first_to_expire(status: &TlsStatus) -> Option<&CertificateInfo> {
    status.authorities.iter().min_by_key(|it| it.not_after)
}

fn timestamp(time: SystemTime) -> Timestamp {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}

fn tls_problems(status: &TlsStatus, now: Timestamp) -> Vec<Problem> {
    let describe = |info: &CertificateInfo, is_authority: bool| CertificateStatus {
        expires_at: timestamp(info.not_after),
        subject: info.subject.clone(),
        is_authority,
        reload_error: status.reload_error.clone().filter(|_| !is_authority),
    };
    let authority = first_to_expire(status).map(|info| describe(info, true));
    let certificates = [describe(&status.certificate, false)]
        .into_iter()
        .chain(authority);
    certificates
        .flat_map(|it| certificate_problems(&it, now))
        .collect()
}

fn jwks_problem(listener: &ListenerSecurity) -> Option<Problem> {
    let problem = listener.jwks_problem()?;
    let effect = match problem.has_keys {
        true => "verifies OAuth tokens with the keys that it fetched earlier",
        false => "rejects all OAuth tokens",
    };
    Some(Problem {
        kind: kinds::IDENTITY_PROVIDER.to_owned(),
        severity: Severity::Degraded,
        summary: format!(
            "the keys at {} cannot be fetched, so the listener {} {effect}",
            problem.url, listener.name
        ),
        cause: problem.cause,
        remedy: "check the identity provider, the network to it, and \
                 sasl.oauthbearer.jwks.endpoint.url"
            .to_owned(),
        partitions: 0,
    })
}

/// Tracks when the number of lost audit events last grew.
#[derive(Debug, Default)]
struct AuditLosses {
    count: u64,
    noticed_at: Option<Instant>,
}

impl AuditLosses {
    fn problem(&mut self, count: u64, now: Instant) -> Option<Problem> {
        if count > self.count {
            (self.count, self.noticed_at) = (count, Some(now));
        }
        let is_recent = now.saturating_duration_since(self.noticed_at?) < AUDIT_LOSS_HOLD;
        is_recent.then(|| Problem {
            kind: kinds::AUDIT_LOG.to_owned(),
            severity: Severity::Degraded,
            summary: format!("the audit log has lost {count} events since the broker started"),
            cause: "writing to audit.log fails, or is slower than the events occur".to_owned(),
            remedy: "check the free space and the permissions of the file in audit.log, or the \
                     program that reads the broker's standard output"
                .to_owned(),
            partitions: 0,
        })
    }
}

#[cfg(test)]
mod tests {
    use trimaran_certificates::{Authority, valid_for_days};
    use trimaran_transport::{NodeName, TlsSettings};

    use super::*;
    use crate::status::metrics::Metrics;

    /// Returns the status of a broker whose two listeners share a certificate.
    fn status(certificate_days: u32, authority_days: u32, is_migrating: bool) -> SecurityStatus {
        let authority = Authority::create("test", valid_for_days(authority_days)).unwrap();
        let validity = valid_for_days(certificate_days);
        let issued = authority.issue_node(&[NodeName::broker(1)], &[], validity);
        let keystore = issued.unwrap().keystore_pem();
        let mut settings = TlsSettings::from_pem(&keystore, Some(authority.certificate_pem()));
        settings.allow_plaintext = is_migrating;
        let tls = ["SSL", "HTTPS"].map(|name| (name.to_owned(), Tls::load(&settings).unwrap()));
        let mode = match is_migrating {
            true => AuthorizerMode::Report,
            false => AuthorizerMode::Enforce,
        };
        let security = Security {
            mode,
            ..Security::default()
        };
        SecurityStatus::new(Arc::new(security), tls.into(), Vec::new())
    }

    #[test]
    fn expiring_certificate_is_reported_once_for_all_listeners() {
        assert_eq!(status(90, 365, false).problems(), []);
        let problems = status(10, 365, false).problems();
        assert_eq!(problems.len(), 1, "{problems:?}");
        assert_eq!(problems[0].kind, kinds::CERTIFICATE);
        assert_eq!(problems[0].severity, Severity::Degraded);
        assert_eq!(status(10, 20, false).problems().len(), 2);
    }

    #[test]
    fn unfinished_migration_is_only_a_note() {
        let problems = status(90, 365, true).problems();
        let severities: Vec<_> = problems.iter().map(|it| it.severity).collect();
        assert_eq!(severities, [Severity::Note; 2]);
        assert!(
            problems[0].summary.ends_with("on SSL, HTTPS"),
            "{problems:?}"
        );
    }

    #[test]
    fn metrics_show_when_each_certificate_expires() {
        let status = status(90, 365, false);
        let text = Metrics::default().text(|registry| status.register_metrics(registry));
        let tls = status.tls[0].1.status();
        for (certificate, info) in [
            ("own", &tls.certificate),
            ("authority", &tls.authorities[0]),
        ] {
            let seconds = info.not_after.duration_since(UNIX_EPOCH).unwrap().as_secs();
            let line = format!(
                "\ntrimaran_tls_certificate_expiry_timestamp_seconds\
                 {{listener=\"SSL\",certificate=\"{certificate}\"}} {seconds}\n"
            );
            assert!(text.contains(&line), "{text}");
        }
    }

    #[test]
    fn lost_audit_events_are_reported_for_a_limited_time() {
        let (mut losses, start) = (AuditLosses::default(), Instant::now());
        assert_eq!(losses.problem(0, start), None);
        assert!(losses.problem(3, start).is_some());
        assert!(losses.problem(3, start + AUDIT_LOSS_HOLD / 2).is_some());
        assert_eq!(losses.problem(3, start + AUDIT_LOSS_HOLD), None);
        assert!(losses.problem(4, start + AUDIT_LOSS_HOLD).is_some());
    }
}
