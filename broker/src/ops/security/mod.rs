//! Who a client is, what it may do, and the operations that manage users, ACLs and quotas.
//!
//! - `authentication` verifies the credentials that a front end receives.
//! - `access` is the ACL check with which every operation begins, and `granted` caches its results.
//! - `throttle` enforces the quotas, and `clients` lists who is connected.
//! - `audit` records logins, denials and administrative changes.
//! - `acls`, `users` and `quotas` list and change what their names say, and `bootstrap` creates the
//!   first administrator.

mod access;
pub(crate) mod acls;
mod audit;
pub(crate) mod authentication;
pub(crate) mod bootstrap;
mod clients;
mod granted;
pub(crate) mod quotas;
mod throttle;
pub(crate) mod users;

pub(crate) use access::{Access, AuthorizerMode, Security};
pub(crate) use audit::LoginAttempt;
pub(crate) use authentication::ListenerSecurity;
pub(crate) use clients::{ClientRegistry, ListedConnection};
pub(crate) use throttle::{Allowance, Throttles};
