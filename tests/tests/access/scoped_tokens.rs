//! A scoped token allows only what both its scope and its issuer's current ACLs allow.
//!
//! Broker 1 issues the tokens, and broker 2 must accept them immediately.

use anyhow::{Context as _, Result, ensure};
use reqwest::{Method, Response};
use serde_json::{Value, json};
use trimaran_api::paths;
use trimaran_security::acl::{Operation, Resource};
use trimaran_tests::client::Login;
use trimaran_tests::cluster::{ADMIN, ADMIN_PASSWORD, Cluster, NodeName, scenario};
use trimaran_tests::until;

use crate::access::TIMEOUT;
use crate::access::message::{error_codes, message, text};
use crate::access::routes::{cluster_id, served_routes};
use crate::access::tokens::TokenIssuer;
use crate::scenarios::native_api::client::{
    Api, EVENTS, NDJSON, check_members, column, create_topic, expect, open_stream, values,
    wait_for_status,
};

#[test]
fn token_allows_only_its_scope() -> Result<()> {
    with_clients(async |clients| {
        clients.check_invalid_scopes().await?;
        clients.check_topic_and_method().await?;
        clients.check_prefix().await?;
        clients.check_key().await?;
        clients.check_other_routes().await?;
        clients.check_audit_log().await
    })
}

#[test]
fn token_and_its_streams_end_with_expiry_revocation_or_the_rights_of_its_issuer() -> Result<()> {
    with_clients(async |clients| {
        clients.check_command_line().await?;
        clients.check_expiry().await?;
        let scope = json!({ "topic": "orders", "permission": "read" });
        let token = issue(&clients.alice, scope).await?;
        let streams = clients.open_streams(&token).await?;
        clients
            .run("acl remove --principal alice --operation read --topic orders --yes")
            .await?;
        clients.expect_end(&token, streams, 403).await?;

        clients
            .cluster
            .allow("alice", Operation::Read, Resource::topic("orders"))
            .await?;
        let streams = clients.open_streams(&token).await?;
        clients.run("user delete alice").await?;
        clients.expect_end(&token, streams, 401).await?;
        // A new user of that name inherits the ACLs, but not the tokens.
        clients.cluster.create_user("alice", "another").await?;
        expect(clients.bearer.get("orders").bearer_auth(&token), 401)
            .await
            .map(drop)
    })
}

#[test]
fn kafka_clients_cannot_use_the_transactional_ids_of_http() -> Result<()> {
    let issuer = TokenIssuer::new()?;
    let spec = issuer
        .cluster_spec(1)
        .broker_setting("transaction.state.log.num.partitions", 1);
    scenario(&spec, async |cluster| {
        create_topic(cluster, "orders", 1, &[]).await?;
        let body = json!({ "records": [{ "topic": "orders", "value": 1 }] });
        wait_for_status(
            Api::new(cluster, 1)?.post_json(paths::TRANSACTIONS, &body),
            200,
        )
        .await?;
        let mut admin = cluster
            .kafka_as(1, &Login::password(ADMIN, ADMIN_PASSWORD))
            .await?;
        for (id, is_allowed) in [("__trimaran_http-0", false), ("trimaran_http-0", true)] {
            let request = message!(InitProducerIdRequest {
                transactional_id: Some(text(id)),
                transaction_timeout_ms: 60_000
            });
            let response = format!("{:?}", admin.call(4, &request).await?);
            ensure!(
                error_codes(&response).is_empty() == is_allowed,
                "{id}: {response}"
            );
        }
        // The producer id and epoch are no secret, so they must not suffice to open a transaction.
        let listed = admin
            .call(0, &message!(ListTransactionsRequest {}))
            .await?
            .transaction_states;
        let transactional_ids = listed
            .into_iter()
            .map(|state| state.transactional_id)
            .filter(|id| id.starts_with("__"))
            .collect();
        let described = admin
            .call(
                0,
                &message!(DescribeTransactionsRequest { transactional_ids }),
            )
            .await?;
        let state = described
            .transaction_states
            .first()
            .context("no reserved id is listed")?;
        let request = message!(AddOffsetsToTxnRequest {
            transactional_id: state.transactional_id.clone(),
            producer_id: state.producer_id,
            producer_epoch: state.producer_epoch,
            group_id: text("g")
        });
        ensure!(admin.call(3, &request).await?.error_code == 53);
        Ok(())
    });
    Ok(())
}

struct Clients<'a> {
    cluster: &'a Cluster,
    admin: Api,
    /// A user who may read and write `orders` and `other`, but not `orders.private`.
    alice: Api,
    /// A client of broker 2 without a login. All tokens share its connections, as behind a proxy.
    bearer: Api,
}

fn with_clients(test: impl AsyncFnOnce(&Clients<'_>) -> Result<()>) -> Result<()> {
    let issuer = TokenIssuer::new()?;
    scenario(&issuer.cluster_spec(2), async |cluster| {
        let login = cluster.create_user("alice", "password").await?;
        create_topic(cluster, "orders.private", 1, &[]).await?;
        for topic in ["orders", "other"] {
            create_topic(cluster, topic, 2, &[]).await?;
            for operation in [Operation::Read, Operation::Write] {
                cluster
                    .allow("alice", operation, Resource::topic(topic))
                    .await?;
            }
        }
        let clients = Clients {
            cluster,
            admin: Api::new(cluster, 1)?,
            alice: Api::with_login(cluster, 1, &login)?,
            bearer: Api::with_login(cluster, 2, &Login::None)?,
        };
        test(&clients).await
    });
    Ok(())
}

pub(super) async fn issue(issuer: &Api, scope: Value) -> Result<String> {
    let issued = expect(issuer.post_json(paths::TOKENS, &scope), 201).await?;
    Ok(issued["token"].as_str().context("no token")?.to_owned())
}

impl Clients<'_> {
    async fn run(&self, line: &str) -> Result<String> {
        self.cluster
            .trimaran(&line.split(' ').collect::<Vec<_>>())
            .await
    }

    async fn check_invalid_scopes(&self) -> Result<()> {
        for scope in [
            json!({ "permission": "read" }),
            json!({ "topic": "orders", "permission": "all" }),
            json!({ "topic": "orders", "topic_prefix": "o", "permission": "read" }),
            json!({ "topic": "orders", "permission": "read", "kye": "7" }),
            json!({ "topic": "orders", "permission": "read", "expires_in_ms": u64::MAX }),
        ] {
            let response = self.alice.post_json(paths::TOKENS, &scope).send().await?;
            ensure!(
                matches!(response.status().as_u16(), 400 | 422),
                "{scope}: {response:?}"
            );
        }
        Ok(())
    }

    async fn check_topic_and_method(&self) -> Result<()> {
        let api = &self.bearer;
        for (permission, read_status, write_status) in [("read", 200, 403), ("write", 403, 200)] {
            let token = issue(
                &self.admin,
                json!({ "topic": "orders", "permission": permission }),
            )
            .await?;
            let in_query = format!("orders?access_token={token}");
            expect(api.get(&in_query), read_status).await?;
            expect(api.post(&in_query).body("1"), write_status).await?;
            expect(api.get("orders").bearer_auth(&token), read_status).await?;
            expect(
                api.post("orders").bearer_auth(&token).body("2"),
                write_status,
            )
            .await?;
            for topic in ["other", "orders.private", "missing"] {
                expect(api.get(topic).bearer_auth(&token), 403).await?;
                expect(api.post(topic).bearer_auth(&token), 403).await?;
            }
            expect(api.get("orders"), 401).await?;
            expect(api.post("orders"), 401).await?;
            ensure!(
                self.cluster
                    .kafka_as(2, &Login::Token(token))
                    .await
                    .is_err()
            );
        }
        let unknown = format!("trm_{}", "A".repeat(43));
        expect(api.get("orders").bearer_auth(unknown), 401)
            .await
            .map(drop)
    }

    async fn check_prefix(&self) -> Result<()> {
        let reader = issue(
            &self.alice,
            json!({ "topic_prefix": "ord", "permission": "read" }),
        )
        .await?;
        let writer = issue(
            &self.alice,
            json!({ "topic_prefix": "ord", "permission": "write" }),
        )
        .await?;
        for (topic, status) in [("orders", 200), ("other", 403), ("orders.private", 403)] {
            expect(self.bearer.post(topic).bearer_auth(&writer), status).await?;
            expect(self.bearer.get(topic).bearer_auth(&reader), status).await?;
        }
        Ok(())
    }

    async fn check_key(&self) -> Result<()> {
        let scope =
            |permission: &str| json!({ "topic": "other", "permission": permission, "key": "7" });
        let writer = issue(&self.alice, scope("write")).await?;
        let post = |query: &str| {
            self.bearer
                .post(&format!("other{query}"))
                .bearer_auth(&writer)
        };
        let batch = |record: Value| post("?batch=records").json(&json!([{ "value": 3 }, record]));
        let event = json!({ "specversion": "1.0", "type": "t", "source": "s", "id": "1", "partitionkey": "8" });
        let requests = vec![
            (post("").body("1"), 200),
            (post("?key=7").body("2"), 200),
            (batch(json!({ "key": 7, "value": 4 })), 200),
            (post("?key=8").body("0"), 403),
            (post("?key=8&tombstone=true"), 403),
            (post("?partition=0").body("0"), 403),
            (batch(json!({ "key": 8, "value": 0 })), 403),
            (batch(json!({ "partition": 0, "value": 0 })), 403),
            (
                post("")
                    .header("content-type", "application/cloudevents+json")
                    .json(&event),
                403,
            ),
        ];
        for (request, status) in requests {
            expect(request, status).await?;
        }
        let page = self.admin.read("other").await?;
        ensure!(column(&page["records"], "key") == json!(["7", "7", "7", "7"]));

        for target in ["other", "other?key=77", "other?key=8", "other?key=%227%22"] {
            self.admin.write(target, json!(["confidential"])).await?;
        }
        let target = format!(
            "other?access_token={}",
            issue(&self.alice, scope("read")).await?
        );
        ensure!(values(&self.bearer.read(&target).await?) == json!([1, 2, 3, 4]));
        ensure!(values(&self.bearer.read(&format!("{target}&last=2")).await?) == json!([3, 4]));
        for media_type in ["application/json", NDJSON, EVENTS] {
            for filter in ["", "&key=8", "&text=conf", "&key_format=json"] {
                let request = self.bearer.get(&format!("{target}&wait_ms=0{filter}"));
                let body = request
                    .header("accept", media_type)
                    .send()
                    .await?
                    .text()
                    .await?;
                ensure!(!body.contains("confidential"), "{filter}: {body}");
            }
        }
        Ok(())
    }

    /// Sends a super user's tokens to every other route that needs a login.
    async fn check_other_routes(&self) -> Result<()> {
        let id = cluster_id(self.cluster).await?;
        let mut tokens = Vec::new();
        for permission in ["read", "write"] {
            tokens.push(
                issue(
                    &self.admin,
                    json!({ "topic": "orders", "permission": permission }),
                )
                .await?,
            );
        }
        for route in served_routes(self.cluster).await? {
            let path = route
                .path
                .replace("{cluster}", &id)
                .replace("{topic}", "orders")
                .replace("{partition}", "0")
                .replace(['{', '}'], "");
            let request = || self.bearer.request(route.method.clone(), &path);
            // The matrix checks which routes are open.
            if route.path == paths::RECORDS || request().send().await?.status() != 401 {
                continue;
            }
            for token in &tokens {
                expect(request().bearer_auth(token), 403).await?;
                let response = request().query(&[("access_token", token)]).send().await?;
                ensure!(
                    matches!(response.status().as_u16(), 401 | 403),
                    "{response:?}"
                );
            }
        }
        // A valid v2 request takes the fast path, which bypasses the router.
        let v2 = self
            .bearer
            .request(Method::POST, "/topics/orders")
            .header("content-type", "application/vnd.kafka.json.v2+json")
            .body(r#"{"records": [{"value": 1}]}"#);
        expect(v2.bearer_auth(&tokens[1]), 403).await.map(drop)
    }

    async fn check_audit_log(&self) -> Result<()> {
        for expected in [
            json!({ "event": "login", "principal": "User:alice", "mechanism": "scoped_token" }),
            json!({ "event": "login_failed", "mechanism": "scoped_token" }),
            // Only a token's scope can deny a super user.
            json!({ "event": "denied", "principal": format!("User:{ADMIN}") }),
            json!({ "event": "denied", "principal": "User:alice", "resource_name": "orders.private" }),
        ] {
            until(
                &format!("the audit event {expected}"),
                TIMEOUT,
                async || {
                    let log = self.cluster.node(NodeName::Broker(2))?.log();
                    let mut events = log.lines().flat_map(serde_json::from_str::<Value>);
                    Ok(events.find_map(|event| check_members(&event, &expected).ok()))
                },
            )
            .await?;
        }
        Ok(())
    }

    async fn check_command_line(&self) -> Result<()> {
        let output = self
            .run("token create --topic-prefix ord --read --key 7 --expires-in 2h")
            .await?;
        let token = output.trim_end();
        let streams = self.open_streams(token).await?;
        let listed: Value = serde_json::from_str(&self.run("token list --json").await?)?;
        let entry = &listed["tokens"][0];
        let issued_at = entry["issued_at"].as_i64().context("no token is listed")?;
        check_members(
            entry,
            &json!({ "token": null, "key": "7", "expires_at": issued_at + 7_200_000 }),
        )?;
        let id = entry["id"].as_str().context("no id")?;
        let table = self.run("token list").await?;
        ensure!(table.contains(id) && table.contains("ord*"), "{table}");
        self.run(&format!("token revoke {id}")).await?;
        self.expect_end(token, streams, 401).await
    }

    async fn check_expiry(&self) -> Result<()> {
        // On a busy machine, a token may expire before its streams are open.
        let (token, streams) = until("streams of a short-lived token", TIMEOUT, async || {
            let scope = json!({ "topic": "orders", "permission": "read", "expires_in_ms": 2000 });
            let token = issue(&self.alice, scope).await?;
            let streams = self.open_streams(&token).await?;
            Ok(Some((token, streams)))
        })
        .await?;
        self.expect_end(&token, streams, 401).await
    }

    async fn open_streams(&self, token: &str) -> Result<[Response; 2]> {
        let request = || self.bearer.get("orders?from=latest");
        Ok([
            open_stream(request().bearer_auth(token), NDJSON).await?,
            open_stream(request().query(&[("access_token", token)]), EVENTS).await?,
        ])
    }

    /// Waits until the token gets `status`, and checks that its streams deliver no later record.
    async fn expect_end(&self, token: &str, streams: [Response; 2], status: u16) -> Result<()> {
        let error = wait_for_status(self.bearer.get("orders").bearer_auth(token), status).await?;
        let code = format!("\"error_code\":{}", error["error_code"]);
        self.admin
            .write("orders?key=7", json!(["confidential"]))
            .await?;
        for stream in streams {
            let body = stream.text().await.context("the stream stays open")?;
            ensure!(
                body.contains(&code) && !body.contains("confidential"),
                "expected {code} in {body}"
            );
        }
        Ok(())
    }
}
