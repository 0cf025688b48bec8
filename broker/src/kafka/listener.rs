//! `serve`: the listener for Kafka clients.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;
use trimaran_transport::{Limits, Listener, serve_streams};

use super::connection::handle_connection;
use crate::ops::App;

/// Serves Kafka clients on `listener` until `stop` is cancelled.
pub(crate) async fn serve(
    listener: Listener,
    app: Arc<App>,
    limits: Limits,
    stop: CancellationToken,
) {
    let on_connection = move |stream, stop| handle_connection(stream, Arc::clone(&app), stop);
    serve_streams(listener, limits, stop, on_connection).await;
}
