//! Trimaran's routes for permission checks, users, tokens, quotas and clients. The ACLs themselves are in `v3`.

mod acl_query;
mod clients;
mod permissions;
mod quotas;
mod tokens;
mod users;

#[cfg(test)]
mod security_test;

use axum::routing::{delete, get};
use trimaran_api::paths;

pub(super) use acl_query::parse_acl_query;

use super::openapi::DocumentedRoutes;

/// Returns the routes.
pub(super) fn routes() -> DocumentedRoutes {
    DocumentedRoutes::new()
        .route(paths::WHOAMI, get(permissions::whoami))
        .route(paths::ACL_CHECK, get(permissions::check))
        .route(paths::CLIENTS, get(clients::list))
        .route(paths::USERS, get(users::list))
        .route(
            paths::USER,
            get(users::describe)
                .put(users::set_password)
                .delete(users::delete),
        )
        .route(paths::TOKENS, get(tokens::list).post(tokens::issue))
        .route(paths::TOKEN, delete(tokens::revoke))
        .route(paths::QUOTAS, get(quotas::list).post(quotas::alter))
}
