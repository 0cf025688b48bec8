//! Trimaran's routes for permission checks, users, tokens, quotas and clients. The ACLs themselves are in `v3`.

mod acl_query;
mod clients;
mod permissions;
mod quotas;
mod tokens;
mod users;

use trimaran_api::paths;
use trimaran_transport::routing::{FurtherMethods as _, delete, get};

pub(super) use acl_query::parse_acl_query;

use trimaran_broker_rest_common::DocumentedRoutes;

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
                .or_put(users::set_password)
                .or_delete(users::delete),
        )
        .route(paths::TOKENS, get(tokens::list).or_post(tokens::issue))
        .route(paths::TOKEN, delete(tokens::revoke))
        .route(paths::QUOTAS, get(quotas::list).or_post(quotas::alter))
}
