//! `GET /v1/clients`: the clients of all brokers.

use axum::Json;
use trimaran_api::rest::clients::ClientList;

use crate::{Caller, HttpError};

pub(super) async fn list(caller: Caller) -> Result<Json<ClientList>, HttpError> {
    Ok(Json(
        caller.ops.security.list_clients(&caller.context).await?,
    ))
}
