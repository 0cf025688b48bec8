//! `/v1/broker-configs`: dynamic broker settings.

use std::sync::Arc;

use axum::extract::{Request, State};
use trimaran_api::controller::AlterBrokerConfigsRequest;

use super::forward::{ADMIN_WAIT, on_leader};
use super::{App, HandlerResult};
use crate::decide::settings::alter_broker_configs;

/// Changes the settings of one or all brokers, and responds after the commit.
pub(super) async fn alter(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let request: AlterBrokerConfigsRequest = call.message()?;
        let decided = call.propose_with_follow_up(
            move |view| alter_broker_configs(view, &request),
            |altered| altered.follow_up,
        );
        call.respond(&decided.await?.configs)
    })
    .await
}
