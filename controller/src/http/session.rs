//! `/v1/brokers/{id}/session`: a streaming response that stays open for the broker's session.

use std::sync::{Arc, Weak};
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Path, Query, State};
use axum::http::header;
use axum::response::IntoResponse;
use bytes::Bytes;
use futures_util::stream;
use serde::Deserialize;
use trimaran_api::ApiError;
use trimaran_types::{BrokerEpoch, KafkaError};

use super::brokers::parse_broker_id;
use super::{App, HandlerResult};
use crate::sessions::SessionGuard;

/// Interval between keep-alive line feeds, which let both sides detect a dead peer.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Deserialize)]
pub(super) struct SessionQuery {
    broker_epoch: u64,
}

/// Opens a broker's session connection. Only the active controller accepts it. The controller
/// closes the connection when it stops being active or loses its quorum, so that the broker
/// connects to the next active controller.
pub(super) async fn open(
    State(app): State<Arc<App>>,
    Path(broker): Path<String>,
    query: Result<Query<SessionQuery>, axum::extract::rejection::QueryRejection>,
) -> HandlerResult {
    let node = app.node()?;
    let broker = parse_broker_id(&broker)?;
    let Query(query) = query.map_err(|error| {
        ApiError::kafka(KafkaError::InvalidRequest, error.body_text()).with_code(400)
    })?;
    let epoch = BrokerEpoch(query.broker_epoch);
    let active_term = node.proposer().watch_active_term();
    let Some(term) = active_term.borrow().filter(|_| !node.has_lost_quorum()) else {
        let message = "this controller is not the active one";
        return Err(ApiError::kafka(KafkaError::NotController, message).into());
    };
    let image = node.published().image();
    let registered = image.brokers.get(broker).map(|broker| broker.broker_epoch);
    match registered {
        Some(registered) if registered == epoch => {}
        Some(registered) => {
            let message = format!("broker {broker} is registered under epoch {registered}");
            return Err(ApiError::kafka(KafkaError::StaleBrokerEpoch, message).into());
        }
        None => {
            let message = format!("broker {broker} is not registered");
            return Err(ApiError::kafka(KafkaError::BrokerIdNotRegistered, message).into());
        }
    }
    let guard = SessionGuard::open(&node, broker, epoch);
    let state = (guard, active_term, node.stopping(), true);
    let node = Arc::downgrade(&node);
    let lines = stream::unfold(state, move |(mut guard, mut active, stop, is_first)| {
        let node = Weak::clone(&node);
        async move {
            if !is_first {
                tokio::select! {
                    () = tokio::time::sleep(KEEP_ALIVE_INTERVAL) => {
                        if node.upgrade().is_none_or(|node| node.has_lost_quorum()) {
                            guard.disarm();
                            return None;
                        }
                    }
                    _ = active.wait_for(|current_term| *current_term != Some(term)) => {
                        guard.disarm();
                        return None;
                    }
                    () = stop.cancelled() => {
                        guard.disarm();
                        return None;
                    }
                }
            }
            let line = Ok::<_, std::convert::Infallible>(Bytes::from_static(b"\n"));
            Some((line, (guard, active, stop, false)))
        }
    });
    let content_type = [(header::CONTENT_TYPE, "text/plain")];
    Ok((content_type, Body::from_stream(lines)).into_response())
}
