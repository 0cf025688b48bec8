//! Polls a node's readiness endpoint.

use std::time::Duration;

use tokio::sync::mpsc;
use trimaran_api::client::TlsFailure;
use trimaran_api::{Probe, paths};

use super::event::{Event, NodeRun};
use super::layout::Layout;
use super::node_name::DevNodeName;
use crate::connection::http_client;
use crate::failure::Result;

/// The poll interval while the node starts. It is short because start-up takes milliseconds.
const STARTING_PAUSE: Duration = Duration::from_millis(10);

/// The poll interval while the node is ready.
const READY_PAUSE: Duration = Duration::from_millis(500);

/// The timeout of one probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum length of a reported reason, in characters.
const REASON_CHARACTERS_MAX: usize = 160;

/// The readiness that a node reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Readiness {
    Ready,
    /// The node is not ready, for this reason.
    NotReady(String),
}

/// Creates the client that probes all nodes. It does not log in, because readiness is public and a
/// broker cannot verify a password before it is ready.
pub(super) fn probe_client(layout: &Layout) -> Result<reqwest::Client> {
    let mut target = layout.broker_target();
    target.credentials.login = None;
    http_client(&target)
}

/// Returns the URL of a node's probe. It names the cluster once that has an id, so that no other cluster's node can pass it.
pub(super) fn probe_url(layout: &Layout, node: DevNodeName) -> String {
    let query = layout
        .cluster_id()
        .map(|id| format!("?{}={id}", Probe::CLUSTER_ID));
    format!(
        "{}{}{}",
        layout.server(node).url(),
        paths::READYZ,
        query.unwrap_or_default()
    )
}

/// Polls the probe at `url` and sends each change, until the event channel closes.
pub(super) async fn watch(
    http: reqwest::Client,
    url: String,
    run: NodeRun,
    events: mpsc::Sender<Event>,
) {
    let mut last = None;
    loop {
        let now = probe(&http, &url).await;
        let pause = if now == Readiness::Ready {
            READY_PAUSE
        } else {
            STARTING_PAUSE
        };
        if last.as_ref() != Some(&now) {
            if events
                .send(Event::Readiness(run, now.clone()))
                .await
                .is_err()
            {
                return;
            }
            last = Some(now);
        }
        tokio::time::sleep(pause).await;
    }
}

async fn probe(http: &reqwest::Client, url: &str) -> Readiness {
    let response = match http.get(url).timeout(PROBE_TIMEOUT).send().await {
        Ok(response) => response,
        Err(error) => {
            return Readiness::NotReady(match TlsFailure::of(&error) {
                Some(failure) => failure.to_string(),
                None if error.is_connect() => "not listening yet".to_owned(),
                None => "not responding".to_owned(),
            });
        }
    };
    if response.status().is_success() {
        return Readiness::Ready;
    }
    let status = response.status();
    let text = response.text().await.unwrap_or_default();
    Readiness::NotReady(reasons(&text).unwrap_or_else(|| format!("responds with {status}")))
}

/// Extracts the reason from a response: its `reasons`, else its `message`, else its text.
fn reasons(text: &str) -> Option<String> {
    let json: Option<serde_json::Value> = serde_json::from_str(text).ok();
    let listed = json
        .as_ref()
        .and_then(|json| json.get("reasons"))
        .and_then(|reasons| {
            let reasons: Vec<&str> = reasons
                .as_array()?
                .iter()
                .filter_map(|r| r.as_str())
                .collect();
            (!reasons.is_empty()).then(|| reasons.join("; "))
        });
    let message = || {
        json.as_ref()?
            .get("message")?
            .as_str()
            .map(ToOwned::to_owned)
    };
    let plain = || (json.is_none() && !text.trim().is_empty()).then(|| text.trim().to_owned());
    let reason = listed.or_else(message).or_else(plain)?;
    let printable = reason.chars().map(|c| if c.is_control() { ' ' } else { c });
    Some(printable.take(REASON_CHARACTERS_MAX).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_are_extracted_from_each_response_format() {
        for (text, expected) in [
            (
                r#"{"ready":false,"reasons":["fenced","14 entries behind"]}"#,
                Some("fenced; 14 entries behind"),
            ),
            (
                r#"{"error_code":503,"message":"no quorum"}"#,
                Some("no quorum"),
            ),
            (
                "waiting for\ncontrollers\n",
                Some("waiting for controllers"),
            ),
            ("{}", None),
            ("", None),
        ] {
            assert_eq!(reasons(text).as_deref(), expected, "{text}");
        }
        assert_eq!(
            reasons(&"x".repeat(999)).unwrap().len(),
            REASON_CHARACTERS_MAX
        );
    }
}
