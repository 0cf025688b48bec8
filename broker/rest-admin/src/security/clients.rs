//! `GET /v1/clients`: the clients of all brokers.

use axum::Json;
use trimaran_api::rest::clients::ClientList;
use trimaran_broker_rest_common::params::QueryArgs;
use trimaran_broker_rest_common::{Caller, HttpError};

pub(super) async fn list(caller: Caller, query: QueryArgs) -> Result<Json<ClientList>, HttpError> {
    let selected = query.client_instance()?;
    let security = &caller.ops.security;
    Ok(Json(
        security.list_clients(&caller.context, selected).await?,
    ))
}
