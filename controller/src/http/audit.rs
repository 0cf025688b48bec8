//! Records the administrative changes that operators send directly to a controller.
//!
//! A broker records the changes of its clients, and a controller that forwards a change records it
//! itself, so each change appears in one audit log.

use axum::body::Body;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::middleware::Next;
use serde_json::{Map, Value, json};
use trimaran_api::headers;
use trimaran_security::LiteralJson;
use trimaran_transport::Peer;

use super::access::{AccessControl, LISTENER_NAME};
use super::app::App;
use super::codec::{HandlerResult, decode_body, read_body};

/// The fields of a request body that are recorded whole. They can hold no secret.
const RECORDED_FIELDS: [&str; 12] = [
    "address",
    "broker_id",
    "controller_id",
    "create_acls",
    "delete_acls",
    "election_type",
    "group",
    "metadata_version",
    "name",
    "quotas",
    "to",
    "validate_only",
];
/// The lists of a request body of whose items only the names are recorded. A user has credentials,
/// and a rejected setting may be a password.
const NAMED_LISTS: [&str; 2] = ["configs", "users"];
/// The maximum number of recorded items of a list.
const LIST_ITEMS_MAX: usize = 100;

/// Returns the fields that identify the caller and the route in an event.
pub(super) fn caller_fields(access: &AccessControl, peer: &Peer, path: &str) -> Value {
    let certificate = peer.certificate();
    let nodes = certificate
        .iter()
        .flat_map(|certificate| &certificate.nodes);
    let nodes: Vec<String> = nodes.map(ToString::to_string).collect();
    json!({
        "principal": access.principal(peer),
        "subject": certificate.map(|certificate| &certificate.subject),
        "nodes": (!nodes.is_empty()).then_some(nodes),
        "address": peer.address(),
        "listener": LISTENER_NAME,
        "path": path,
    })
}

/// Runs the handler of an administrative change, and records the change unless a node relays it.
pub(super) async fn run_change(
    app: &App,
    peer: &Peer,
    request: Request,
    next: Next,
) -> HandlerResult {
    let access = app.access();
    let is_relayed = request.headers().contains_key(headers::CLIENT_CONTEXT)
        || request.headers().contains_key(headers::FORWARDED);
    if !access.audit_log().is_enabled() || (is_relayed && access.is_node(peer)) {
        return Ok(next.run(request).await);
    }
    let (parts, body) = request.into_parts();
    let body = read_body(body).await?;
    let mut fields = caller_fields(access, peer, parts.uri.path());
    fields["method"] = json!(parts.method.as_str());
    if let Ok(LiteralJson(Value::Object(body))) = decode_body(&parts.headers, &body) {
        fields["details"] = details(body);
    }
    let mut event = PendingEvent {
        access,
        fields,
        status: None,
    };
    let response = next.run(Request::from_parts(parts, Body::from(body))).await;
    event.status = Some(response.status());
    Ok(response)
}

/// Records a change when it is dropped. A caller that disconnects cancels the handler, but the change
/// may still take effect.
struct PendingEvent<'a> {
    access: &'a AccessControl,
    fields: Value,
    status: Option<StatusCode>,
}

impl Drop for PendingEvent<'_> {
    fn drop(&mut self) {
        let mut fields = self.fields.take();
        fields["status"] = json!(self.status.map(|status| status.as_u16()));
        fields["outcome"] = json!(match self.status {
            Some(status) if status.is_success() => "success",
            Some(status) if status.is_client_error() => "failure",
            _ => "unknown",
        });
        self.access.audit_log().record("change", fields);
    }
}

/// Returns the part of a request body that may be recorded.
fn details(mut body: Map<String, Value>) -> Value {
    body.retain(|field, value| {
        if let Value::Array(items) = value {
            items.truncate(LIST_ITEMS_MAX);
            if NAMED_LISTS.contains(&field.as_str()) {
                items
                    .iter_mut()
                    .for_each(|item| *item = json!(item["name"].as_str()));
                return true;
            }
        }
        RECORDED_FIELDS.contains(&field.as_str())
    });
    Value::Object(body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn details_omit_credentials_setting_values_and_unknown_fields() {
        let body = json!({
            "name": "orders",
            "configs": [{ "name": "ssl.key.password", "value": "secret" }, ["name", "secret"]],
            "users": [{ "name": "alice", "upserts": [["SCRAM-SHA-256", { "salt": [1] }]] }],
            "create_acls": vec![1; 101],
            "password": "secret",
        });
        let expected = json!({
            "name": "orders",
            "configs": ["ssl.key.password", null],
            "users": ["alice"],
            "create_acls": vec![1; 100],
        });
        assert_eq!(details(serde_json::from_value(body).unwrap()), expected);
    }
}
