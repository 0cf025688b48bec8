//! A fake controller for tests, which accepts and records all changes to ACLs, users and quotas.

use axum::routing::post;
use axum::{Json, Router};
use tokio::net::TcpListener;
use tokio::sync::watch;
use trimaran_api::controller::{SecurityChanged, SecurityChanges};
use trimaran_api::paths;

use super::TestBroker;

/// The fake controller. It reports every change as committed at the same index.
pub struct SecurityController {
    address: String,
    pub changes: watch::Receiver<SecurityChanges>,
}

impl SecurityController {
    /// Starts a controller whose changes every broker has already applied.
    pub async fn start() -> Self {
        Self::committing_at(0).await
    }

    pub async fn committing_at(index: u64) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0")
            .await
            .expect("a port is free");
        let address = listener
            .local_addr()
            .expect("the listener is bound")
            .to_string();
        let (received, changes) = watch::channel(SecurityChanges::default());
        let change = move |Json(body): Json<SecurityChanges>| {
            received.send_replace(body);
            let deleted_acls = Vec::new();
            std::future::ready(Json(SecurityChanged {
                deleted_acls,
                index,
            }))
        };
        let router = Router::new().route(paths::SECURITY, post(change));
        tokio::spawn(async move { axum::serve(listener, router).await });
        Self { address, changes }
    }

    /// Creates a broker that sends its changes to this controller.
    pub async fn broker(&self) -> TestBroker {
        TestBroker::serving_with_controller(self.address.clone()).await
    }

    pub fn last_changes(&self) -> SecurityChanges {
        self.changes.borrow().clone()
    }
}
