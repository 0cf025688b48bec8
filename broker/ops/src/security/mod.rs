//! Who a client is, what it may do, and the operations that manage users, ACLs and quotas.
//!
//! - `authentication` verifies the credentials that a front end receives.
//! - `access` is the ACL check with which every operation begins, and `granted` caches its results.
//! - `throttle` enforces the quotas, and `clients` lists who is connected.
//! - `telemetry` receives the metrics that clients push.
//! - `audit` records logins, denials and administrative changes.
//! - `acls`, `users`, `tokens`, `delegation_tokens` and `quotas` list and change what their names say, and
//!   `bootstrap` creates the first administrator.

mod access;
pub mod acls;
mod audit;
pub mod authentication;
pub mod bootstrap;
mod clients;
pub mod delegation_tokens;
mod granted;
pub mod quotas;
pub mod telemetry;
mod throttle;
pub mod tokens;
pub mod users;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use trimaran_broker_cluster::peer::PeerClient;
use trimaran_data_plane::codec_work::CodecWork;
use trimaran_security::delegation::HmacIndex;

use crate::controllers::Controllers;
use crate::metadata::BrokerMetadata;

pub use access::Authorizer;
pub use access::is_topic_visible;
pub(crate) use access::require_on_topics;
pub use access::{Access, AuthorizerMode, Security};
pub use audit::LoginAttempt;
pub(crate) use audit::{audited_settings, is_denial, partition_details};
pub use authentication::ListenerSecurity;
pub use clients::{ClientRegistry, ListedConnection};
pub use throttle::{Allowance, Throttles};

/// The operations on users, ACLs, quotas and connected clients.
#[derive(Debug, Clone)]
pub struct SecurityOps {
    pub(crate) metadata: Arc<BrokerMetadata>,
    pub(crate) controllers: Arc<Controllers>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) peers: PeerClient,
    pub(crate) codecs: CodecWork,
    pub(crate) request_timeout: Duration,
    pub(crate) delegation_token_index: Arc<Mutex<HmacIndex>>,
    /// What clients have used of their quotas.
    pub(crate) throttles: Arc<Throttles>,
    /// The connected clients.
    pub(crate) clients: Arc<ClientRegistry>,
    /// The metrics that clients have pushed.
    pub(crate) telemetry: Arc<telemetry::ClientTelemetry>,
}
