//! `trimaran dev add-broker`: adds a broker to the running cluster.

use std::path::Path;
use std::time::Duration;

use tokio::time::Instant;

use super::cluster::{READY_TIMEOUT, not_running};
use super::control::Request;
use super::control_client::send_request;
use super::node_view::{HEADER, NodeState, row};
use super::progress::Progress;
use crate::failure::{Failure, Result};
use crate::output::{Printer, table};

/// Interval between checks of the new broker's state.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Adds a broker to the cluster in `directory` and waits until it is ready.
pub(super) async fn run(directory: &Path, mut printer: Printer) -> Result {
    let added = send_request(directory, Request::AddBroker).await?;
    let added = added.first().map(|view| view.node);
    let deadline = Instant::now() + READY_TIMEOUT;
    let mut progress = Progress::start();
    let view = loop {
        let nodes = send_request(directory, Request::Status).await?;
        let view = nodes.into_iter().find(|view| Some(view.node) == added);
        let Some(view) = view else {
            return Err(Failure::failed(
                "the new broker is missing from the cluster's status",
            ));
        };
        progress.show(std::slice::from_ref(&view));
        match view.state {
            NodeState::Ready => break view,
            NodeState::Starting if Instant::now() < deadline => {}
            _ => return Err(not_running(&view)),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    drop(progress);
    printer.result(&view, |view| {
        format!(
            "{}\n\nThe new broker has no replicas yet. To move some to it: trimaran rebalance \
             --execute",
            table(&HEADER, vec![row(view)])
        )
    })
}
