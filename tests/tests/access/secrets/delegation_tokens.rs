//! Creates and renews a delegation token, and logs in with its HMAC and with a wrong one.

use anyhow::Result;
use trimaran_tests::client::Login;
use trimaran_tests::cluster::{ADMIN, ADMIN_PASSWORD, Cluster};

use super::Run;
use crate::access::delegation_tokens::{create, log_in, renew};

/// The value of `delegation.token.secret.key`.
pub(super) const KEY: &str = "Zq81vLk3Xw7rPd0yTb5n";

pub(super) async fn use_token(cluster: &Cluster, run: &mut Run) -> Result<()> {
    run.secrets
        .add("the key of delegation tokens", KEY.as_bytes());
    let mut admin = cluster
        .kafka_as(1, &Login::password(ADMIN, ADMIN_PASSWORD))
        .await?;
    let token = create(&mut admin, "", -1).await?;
    run.secrets
        .add("the HMAC of a delegation token", &token.hmac);
    log_in(cluster, 2, &token).await?;
    let is_renewed = renew(&mut admin, &token).await? == 0;
    run.expect(is_renewed, "the renewal of a delegation token".to_owned());
    let truncated = token.clone().with_hmac(token.hmac.slice(..63));
    let is_rejected =
        log_in(cluster, 2, &truncated).await.is_err() && renew(&mut admin, &truncated).await? != 0;
    run.expect(is_rejected, "a truncated HMAC".to_owned());
    Ok(())
}
