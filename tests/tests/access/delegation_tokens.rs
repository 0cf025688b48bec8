//! A delegation token logs in as its owner on every broker, until it expires or is revoked.
//!
//! Broker 1 creates the tokens, and broker 2 must accept them immediately.

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use kafka_protocol::messages::CreateDelegationTokenResponse as Token;
use trimaran_security::Secret;
use trimaran_security::acl::{Operation, Resource, ResourceType};
use trimaran_security::scram_login::ScramLogin;
use trimaran_security::users::ScramMechanism;
use trimaran_tests::client::{KafkaConnection, Login};
use trimaran_tests::cluster::{ADMIN, ADMIN_PASSWORD, Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;
use trimaran_types::KafkaError;

use crate::access::TIMEOUT;
use crate::access::message::{message, text};

pub(super) const KEY_SETTING: &str = "delegation.token.secret.key";
const MECHANISM: ScramMechanism = ScramMechanism::Sha256;
const HOUR_MS: i64 = 3_600_000;

fn spec() -> ClusterSpec {
    ClusterSpec::new(1, 2)
        .secure()
        .broker_setting(KEY_SETTING, "key")
        .broker_setting("delegation.token.expiry.time.ms", HOUR_MS)
        .broker_setting("connections.max.reauth.ms", 2 * HOUR_MS)
        .broker_setting("connection.failed.authentication.delay.ms", 0)
}

#[test]
fn token_acts_as_its_owner_until_it_is_revoked() {
    scenario(&spec(), async |cluster| {
        let alice = cluster.create_user("alice", "secret").await?;
        let token = create(&mut cluster.kafka_as(1, &alice).await?, "", -1).await?;
        ensure!(token.expiry_timestamp_ms - token.issue_timestamp_ms == HOUR_MS);
        ensure!(token.max_timestamp_ms - token.issue_timestamp_ms == 7 * 24 * HOUR_MS);
        check_session(cluster, &token).await?;
        check_renewers(cluster, &token).await?;
        check_reauthentication(cluster).await?;

        cluster.stop_all().await?;
        cluster
            .node(NodeName::Broker(1))?
            .set(KEY_SETTING, "another")?;
        cluster.restart_all().await?;
        expect_rejection(cluster, 1, &token, KEY_SETTING).await?;
        let (mut session, _) = log_in(cluster, 2, &token).await?;
        let mut owner = cluster.kafka_as(2, &alice).await?;
        ensure!(expire(&mut owner, &token, -1).await? == 0);
        session.wait_for_close().await?;
        expect_rejection(cluster, 2, &token, "revoked").await?;
        ensure!(
            expire(&mut owner, &token, -1).await? == KafkaError::DelegationTokenNotFound.code()
        );

        let token = create(&mut owner, "", -1).await?;
        let (mut session, _) = log_in(cluster, 2, &token).await?;
        let url = cluster.url(
            cluster.node(NodeName::Broker(2))?.address(),
            "/v1/users/alice",
        );
        let admin = cluster.http_as(&Login::password(ADMIN, ADMIN_PASSWORD))?;
        admin.delete(url).send().await?.error_for_status()?;
        session.wait_for_close().await?;
        expect_rejection(cluster, 2, &token, "revoked").await
    });
}

#[test]
fn acls_govern_the_tokens_of_other_owners_and_expired_tokens_are_removed() {
    let spec = spec().broker_setting("delegation.token.expiry.check.interval.ms", 100);
    scenario(&spec, async |cluster| {
        let scheduler = cluster.create_user("scheduler", "secret").await?;
        cluster
            .allow(
                "scheduler",
                Operation::CreateTokens,
                Resource::user("User:alice"),
            )
            .await?;
        let mut scheduler = cluster.kafka_as(1, &scheduler).await?;
        let token = create(&mut scheduler, "alice", -1).await?;
        ensure!(
            token.principal_name == *"alice"
                && token.token_requester_principal_name == *"scheduler"
        );
        ensure!(describe(&mut scheduler).await? == [&token.hmac[..]]);

        for (user, operation, resource) in [
            (
                "bob",
                Operation::DescribeTokens,
                Resource::user("User:alice"),
            ),
            (
                "carol",
                Operation::Describe,
                Resource::new(ResourceType::DelegationToken, &token.token_id),
            ),
        ] {
            let login = cluster.create_user(user, "secret").await?;
            let mut reader = cluster.kafka_as(2, &login).await?;
            ensure!(describe(&mut reader).await?.is_empty());
            cluster.allow(user, operation, resource).await?;
            ensure!(describe(&mut reader).await? == [&token.hmac[..]]);
        }

        // Not even a super user can obtain the principal with which brokers act for themselves.
        let mut admin = cluster
            .kafka_as(1, &Login::password(ADMIN, ADMIN_PASSWORD))
            .await?;
        let internal = message!(CreateDelegationTokenRequest {
            owner_principal_type: Some(text("Trimaran")),
            owner_principal_name: Some(text("broker")),
        });
        ensure!(
            admin.call(3, &internal).await?.error_code == KafkaError::InvalidPrincipalType.code()
        );
        let oversized = message!(CreateDelegationTokenRequest {
            renewers: [{ principal_type: text("User"), principal_name: text(&"x".repeat(2_048)) }],
        });
        ensure!(admin.call(3, &oversized).await?.error_code == KafkaError::InvalidRequest.code());

        create(&mut admin, "", 1).await?;
        until("the removal of the expired token", TIMEOUT, async || {
            Ok((describe(&mut admin).await? == [&token.hmac[..]]).then_some(()))
        })
        .await
    });
}

/// Checks that a token's session has the owner's permissions and the token's lifetime, and that it
/// cannot obtain another token.
async fn check_session(cluster: &Cluster, token: &Token) -> Result<()> {
    let (mut session, lifetime_ms) = log_in(cluster, 2, token).await?;
    ensure!(
        (HOUR_MS / 2..=HOUR_MS).contains(&lifetime_ms),
        "{lifetime_ms}"
    );
    let users = message!(DescribeUserScramCredentialsRequest {});
    ensure!(
        session.call(0, &users).await?.error_code == KafkaError::ClusterAuthorizationFailed.code()
    );
    cluster
        .allow("alice", Operation::Describe, Resource::CLUSTER)
        .await?;
    ensure!(session.call(0, &users).await?.error_code == 0);

    let codes = [
        session
            .call(3, &message!(CreateDelegationTokenRequest {}))
            .await?
            .error_code,
        session
            .call(3, &message!(DescribeDelegationTokenRequest {}))
            .await?
            .error_code,
        renew(&mut session, token).await?,
        expire(&mut session, token, -1).await?,
    ];
    ensure!(
        codes == [KafkaError::DelegationTokenRequestNotAllowed.code(); 4],
        "{codes:?}"
    );
    let forged = token.clone().with_hmac(Bytes::from(vec![0; 64]));
    expect_rejection(cluster, 2, &forged, "HMAC").await?;
    let as_password = Login::password(&token.token_id, &STANDARD.encode(&token.hmac));
    ensure!(cluster.kafka_as(2, &as_password).await.is_err());
    Ok(())
}

/// Checks that only a renewer can move the expiry, and that no session outlasts it.
async fn check_renewers(cluster: &Cluster, token: &Token) -> Result<()> {
    let mut admin = cluster
        .kafka_as(2, &Login::password(ADMIN, ADMIN_PASSWORD))
        .await?;
    let codes = [
        renew(&mut admin, token).await?,
        expire(&mut admin, token, -1).await?,
    ];
    ensure!(
        codes == [KafkaError::DelegationTokenOwnerMismatch.code(); 2],
        "{codes:?}"
    );

    let renewer = cluster.create_user("renewer", "secret").await?;
    let mut renewer = cluster.kafka_as(2, &renewer).await?;
    let (mut session, _) = log_in(cluster, 2, token).await?;
    ensure!(expire(&mut renewer, token, HOUR_MS / 4).await? == 0);
    session.wait_for_close().await?;
    ensure!(log_in(cluster, 2, token).await?.1 <= HOUR_MS / 4);
    ensure!(renew(&mut renewer, token).await? == 0);
    ensure!((HOUR_MS / 2..=HOUR_MS).contains(&log_in(cluster, 2, token).await?.1));

    let expired = create(&mut renewer, "", -1).await?;
    ensure!(expire(&mut renewer, &expired, 0).await? == 0);
    ensure!(renew(&mut renewer, &expired).await? == KafkaError::DelegationTokenExpired.code());
    expect_rejection(cluster, 2, &expired, "has expired").await
}

/// Checks that a session which began with a password follows the token with which it is renewed.
async fn check_reauthentication(cluster: &Cluster) -> Result<()> {
    let mut session = cluster.kafka_as(2, &Login::None).await?;
    let scram = ScramLogin::new(MECHANISM, "alice", "nonce".to_owned());
    authenticate(&mut session, &scram, "secret").await?;
    let token = create(&mut session, "", -1).await?;
    ensure!(present_token(&mut session, &token).await? <= HOUR_MS);
    ensure!(
        renew(&mut session, &token).await? == KafkaError::DelegationTokenRequestNotAllowed.code()
    );
    let mut owner = cluster
        .kafka_as(1, &Login::password("alice", "secret"))
        .await?;
    ensure!(expire(&mut owner, &token, -1).await? == 0);
    session.wait_for_close().await
}

/// Creates a token that the user `renewer` may renew. If `owner` is empty, the caller owns it.
pub(super) async fn create(
    caller: &mut KafkaConnection,
    owner: &str,
    max_lifetime_ms: i64,
) -> Result<Token> {
    let request = message!(CreateDelegationTokenRequest {
        owner_principal_type: Some(text("User")),
        owner_principal_name: Some(text(owner)),
        renewers: [{ principal_type: text("User"), principal_name: text("renewer") }],
        max_lifetime_ms,
    });
    let token = caller.call(3, &request).await?;
    ensure!(token.error_code == 0, "error {}", token.error_code);
    Ok(token)
}

pub(super) async fn renew(caller: &mut KafkaConnection, token: &Token) -> Result<i16> {
    let request = message!(RenewDelegationTokenRequest {
        hmac: token.hmac.clone(),
        renew_period_ms: 2 * HOUR_MS
    });
    Ok(caller.call(2, &request).await?.error_code)
}

async fn expire(
    caller: &mut KafkaConnection,
    token: &Token,
    expiry_time_period_ms: i64,
) -> Result<i16> {
    let request = message!(ExpireDelegationTokenRequest {
        hmac: token.hmac.clone(),
        expiry_time_period_ms
    });
    Ok(caller.call(2, &request).await?.error_code)
}

/// Returns the HMACs of the tokens that the caller sees.
async fn describe(caller: &mut KafkaConnection) -> Result<Vec<Bytes>> {
    let response = caller
        .call(
            3,
            &message!(DescribeDelegationTokenRequest { owners: None }),
        )
        .await?;
    ensure!(response.error_code == 0, "error {}", response.error_code);
    Ok(response
        .tokens
        .into_iter()
        .map(|token| token.hmac)
        .collect())
}

/// Logs in with a token, and returns the connection and the lifetime of its session.
pub(super) async fn log_in(
    cluster: &Cluster,
    broker: u32,
    token: &Token,
) -> Result<(KafkaConnection, i64)> {
    let mut connection = cluster.kafka_as(broker, &Login::None).await?;
    let lifetime_ms = present_token(&mut connection, token).await?;
    Ok((connection, lifetime_ms))
}

async fn present_token(connection: &mut KafkaConnection, token: &Token) -> Result<i64> {
    let scram =
        ScramLogin::new(MECHANISM, &token.token_id, "nonce".to_owned()).with_delegation_token();
    authenticate(connection, &scram, &STANDARD.encode(&token.hmac)).await
}

/// Starts or renews a session, and returns its lifetime.
async fn authenticate(
    connection: &mut KafkaConnection,
    scram: &ScramLogin,
    password: &str,
) -> Result<i64> {
    let handshake = message!(SaslHandshakeRequest {
        mechanism: text(MECHANISM.name())
    });
    ensure!(connection.call(1, &handshake).await?.error_code == 0);
    let request = |payload: String| {
        message!(SaslAuthenticateRequest {
            auth_bytes: payload.into()
        })
    };
    let challenge = connection.call(2, &request(scram.first_message())).await?;
    let (proof, signature) = scram.respond(&challenge.auth_bytes, &Secret::new(password))?;
    let response = connection.call(2, &request(proof)).await?;
    ensure!(response.error_code == 0, "{:?}", response.error_message);
    ensure!(signature.matches(&response.auth_bytes));
    Ok(response.session_lifetime_ms)
}

async fn expect_rejection(
    cluster: &Cluster,
    broker: u32,
    token: &Token,
    cause: &str,
) -> Result<()> {
    let error = log_in(cluster, broker, token)
        .await
        .err()
        .context("the broker accepted the token")?;
    ensure!(error.to_string().contains(cause), "{error}");
    Ok(())
}
