//! Scenarios with TLS, logins, ACLs and quotas.

mod bad_input;
mod bystander;
mod certificate_renewal;
mod dev_secure;
mod guide;
mod identity_provider;
mod invalid_certificates;
mod listeners;
mod migration;
mod quotas;
mod rejection;
mod users;

use std::time::Duration;

use anyhow::{Result, ensure};
use trimaran_tests::client::Login;
use trimaran_tests::cluster::{ADMIN, ADMIN_PASSWORD, NodeName};

/// Maximum wait for a state, allowing for a heavily loaded machine.
const TIMEOUT: Duration = Duration::from_secs(60);

const BROKER: NodeName = NodeName::Broker(1);
const CONTROLLER: NodeName = NodeName::Controller(1);

fn admin_login() -> Login {
    Login::password(ADMIN, ADMIN_PASSWORD)
}

/// Sends `request`, and returns the body of a successful response. An error has the status and the body.
async fn send(request: reqwest::RequestBuilder) -> Result<String> {
    let response = request.send().await?;
    let (status, body) = (response.status(), response.text().await?);
    ensure!(status.is_success(), "{status}: {body}");
    Ok(body)
}

/// Splits a command line at its spaces.
fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}
