//! TRANSITION: extractors of handlers that do not take a [`Caller`] yet.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;

use super::{Caller, HttpError};
pub(super) use crate::ops::App;
use crate::ops::Ops;

#[derive(Debug)]
pub(crate) struct ClientService(pub(super) Arc<Caller>);

impl FromRequestParts<Arc<App>> for ClientService {
    type Rejection = HttpError;

    async fn from_request_parts(request: &mut Parts, app: &Arc<App>) -> Result<Self, HttpError> {
        Ok(Self(Arc::new(
            Caller::from_request_parts(request, app).await?,
        )))
    }
}

#[derive(Debug)]
pub(super) struct ProduceService(pub(super) Arc<Ops>);

impl FromRequestParts<Arc<App>> for ProduceService {
    type Rejection = HttpError;

    async fn from_request_parts(_: &mut Parts, app: &Arc<App>) -> Result<Self, HttpError> {
        Ok(Self(Arc::clone(app.ready_ops()?)))
    }
}
