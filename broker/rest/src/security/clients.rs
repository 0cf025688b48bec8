//! `GET /v1/clients`: the clients of all brokers.

use axum::Json;
use trimaran_api::rest::clients::ClientList;

use crate::params::QueryArgs;
use crate::{Caller, HttpError};

pub(super) async fn list(caller: Caller, query: QueryArgs) -> Result<Json<ClientList>, HttpError> {
    let selected = query.client_instance()?;
    let security = &caller.ops.security;
    Ok(Json(
        security.list_clients(&caller.context, selected).await?,
    ))
}
