//! What the product creates on a user's behalf is no more open than its origin. The tests cover the rows of
//! "What the cluster creates" in docs/reference/security.md that the matrix of routes does not.

use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use kafka_protocol::protocol::StrBytes;
use reqwest::Method;
use serde_json::{Value, json};
use trimaran_api::paths;
use trimaran_certificates::{Authority, valid_for_days};
use trimaran_security::acl::{Operation, Resource};
use trimaran_tests::client::{KafkaConnection, Login, exchange};
use trimaran_tests::cluster::{
    Cluster, ClusterSpec, Dev, NodeName, Server, block_on, local_address, scenario,
};

use crate::access::message::{error_codes, message, text};
use crate::access::scoped_tokens::issue;
use crate::access::tokens::TokenIssuer;
use crate::scenarios::native_api::client::{Api, create_topic, expect, wait_for_status};
use crate::scenarios::tiering::{replace_cluster, run, url_of};

const DAY_MS: u64 = 24 * 3_600_000;
const DIVERGED: &str = "salaries.diverged-1799040356";

fn with_secured_backup(test: impl AsyncFnOnce(&mut Cluster, &Path) -> Result<()>) -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let spec = ClusterSpec::new(1, 1)
        .secure()
        .broker_setting("connection.failed.authentication.delay.ms", 0)
        .broker_setting("offsets.topic.num.partitions", 1)
        .broker_setting("group.initial.rebalance.delay.ms", 0)
        .broker_setting("remote.log.storage.url", url_of(bucket.path()))
        .broker_setting("remote.log.manager.task.interval.ms", 100);
    scenario(&spec, async |cluster| {
        run(cluster, "config set remote.log.backup.all.topics=true").await?;
        create_topic(cluster, "salaries", 1, &[]).await?;
        Api::new(cluster, 1)?.write("salaries", json!([1])).await?;
        test(cluster, bucket.path()).await
    });
    Ok(())
}

/// Writes a checkpoint, and returns its time.
async fn checkpoint(cluster: &Cluster) -> Result<Value> {
    let mut written: Value =
        serde_json::from_str(&run(cluster, "backup checkpoint --json").await?)?;
    Ok(written["at"].take())
}

#[test]
fn copy_needs_read_on_its_origins_until_an_administrator_detaches_it() -> Result<()> {
    with_secured_backup(async |cluster, _| {
        let login = cluster.create_user("analyst", "password").await?;
        let analyst = Api::with_login(cluster, 1, &login)?;
        let clerk = cluster.create_user("clerk", "password").await?;
        let clerk = Api::with_login(cluster, 1, &clerk)?;
        for line in [
            "acl add --principal analyst --operation all --topic *",
            "acl add --principal analyst --operation read --topic salaries --deny",
            "acl add --principal clerk --operation read --topic salaries",
        ] {
            run(cluster, line).await?;
        }
        // The connection remembers this permission, which must not outlast the creation of the copy.
        expect(analyst.get("copy"), 404).await?;
        checkpoint(cluster).await?;
        let report = run(cluster, "restore --yes --topic salaries --as copy").await?;
        ensure!(report.contains("--set acl.origin.topics="), "{report}");
        checkpoint(cluster).await?;
        run(cluster, "restore --yes --topic copy --as second").await?;
        create_topic(cluster, DIVERGED, 1, &[]).await?;
        for topic in ["copy", "second", DIVERGED] {
            let denial = expect(analyst.get(topic), 403).await?.to_string();
            ensure!(denial.contains("is a copy of another topic"), "{denial}");
            expect(clerk.get(topic), 403).await?;
        }
        cluster
            .allow("clerk", Operation::Read, Resource::topic("copy"))
            .await?;
        wait_for_status(clerk.get("copy"), 200).await?;
        run(
            cluster,
            "acl add --principal analyst --operation write --topic salaries --deny",
        )
        .await?;
        let check = format!("acl check --principal analyst --operation write --topic {DIVERGED}");
        cluster
            .wait_for_output(&check, &["a copy of topic 'salaries'"])
            .await?;
        ensure!(analyst.write(DIVERGED, json!([2])).await.is_err());
        analyst.write("copy", json!([2])).await?;
        let check = "acl check --principal analyst --operation read --topic copy";
        cluster
            .wait_for_output(check, &["a copy of topic 'salaries'"])
            .await?;

        let mut kafka = cluster.kafka_as(1, &login).await?;
        let replace = message!(AlterConfigsRequest {
            resources: [{ resource_type: 2, resource_name: text("copy") }]
        });
        ensure!(error_codes(&format!("{:?}", kafka.call(2, &replace).await?)).is_empty());
        let detach = message!(IncrementalAlterConfigsRequest {
            resources: [{
                resource_type: 2,
                resource_name: text("copy"),
                configs: [{ name: text("acl.origin.topics"), config_operation: 1 }]
            }]
        });
        ensure!(kafka.call(1, &detach).await?.responses[0].error_code == 31);
        let preempt = message!(CreateTopicsRequest {
            topics: [{
                name: text("salaries.diverged-1799040357"),
                num_partitions: 1,
                replication_factor: 1,
                configs: [{ name: text("acl.origin.topics"), value: Some(text("")) }]
            }]
        });
        ensure!(kafka.call(5, &preempt).await?.topics[0].error_code == 31);
        expect(analyst.get("copy"), 403).await?;
        let downgrade = run(cluster, "features downgrade --metadata-version 11").await;
        ensure!(
            format!("{downgrade:?}").contains("acl.origin.topics"),
            "{downgrade:?}"
        );

        for topic in ["copy", DIVERGED] {
            run(
                cluster,
                &format!("topic alter {topic} --set acl.origin.topics="),
            )
            .await?;
            wait_for_status(analyst.get(topic), 200).await?;
        }
        expect(analyst.get("second"), 403).await.map(drop)
    })
}

#[test]
fn patterns_do_not_subscribe_to_diverged_records() -> Result<()> {
    let spec = ClusterSpec::new(1, 1).broker_setting("offsets.topic.num.partitions", 1);
    scenario(&spec, async |cluster| {
        for topic in [DIVERGED, "salaries"] {
            create_topic(cluster, topic, 1, &[]).await?;
        }
        let mut kafka = KafkaConnection::open_any(&cluster.bootstrap_servers()).await?;
        let all = kafka
            .call(12, &message!(MetadataRequest { topics: None }))
            .await?;
        ensure!(
            all.topics.len() == 1 && all.topics[0].name == Some(text("salaries")),
            "{all:?}"
        );
        let named = message!(MetadataRequest { topics: Some([{ name: Some(text(DIVERGED)) }]) });
        ensure!(kafka.call(12, &named).await?.topics[0].partitions.len() == 1);
        ensure!(run(cluster, "topic list").await?.contains(DIVERGED));

        let join = message!(ConsumerGroupHeartbeatRequest {
            group_id: text("g"),
            member_id: text("member"),
            rebalance_timeout_ms: 60_000,
            subscribed_topic_regex: Some(text("salaries.*")),
            topic_partitions: Some(Vec::new())
        });
        let find = message!(FindCoordinatorRequest { key: text("g") });
        let assigned = trimaran_tests::until("an assignment", super::TIMEOUT, async || {
            kafka.call(3, &find).await?;
            Ok(kafka.call(1, &join).await?.assignment)
        })
        .await?;
        let topics: Vec<_> = assigned
            .topic_partitions
            .iter()
            .map(|it| it.topic_id)
            .collect();
        ensure!(topics == [all.topics[0].topic_id], "{assigned:?}");
        Ok(())
    });
    Ok(())
}

#[test]
fn restore_keeps_later_revocations_unless_it_is_asked_to_undo_them() -> Result<()> {
    for (option, are_kept) in [("", true), (" --undo-revocations", false)] {
        with_secured_backup(async |cluster, bucket| {
            for user in ["leaked", "rotated", "demoted", "banned", "unchanged"] {
                cluster.create_user(user, "old").await?;
                cluster
                    .allow(user, Operation::Read, Resource::topic("salaries"))
                    .await?;
            }
            let scope = json!({ "topic": "salaries", "permission": "read" });
            let token = issue(&Api::new(cluster, 1)?, scope).await?;
            let before = checkpoint(cluster).await?;
            let listed: Value = serde_json::from_str(&run(cluster, "token list --json").await?)?;
            let id = listed
                .pointer("/tokens/0/id")
                .or_else(|| listed.pointer("/0/id"));
            let id = id.and_then(Value::as_str).context("no token")?;
            cluster.create_user("rotated", "new").await?;
            for line in [
                &format!("token revoke {id}"),
                "user delete leaked",
                "acl remove --principal demoted --operation read --topic salaries --yes",
                "acl add --principal banned --operation read --topic salaries --deny",
            ] {
                run(cluster, line).await?;
            }
            checkpoint(cluster).await?;
            replace_cluster(cluster).await?;

            let restore = format!(
                "restore --from {} --at {before} --force{option}",
                url_of(bucket)
            );
            for mode in ["--dry-run", "--yes"] {
                let report = run(cluster, &format!("{restore} {mode}")).await?;
                for part in [
                    "\"leaked\"",
                    "\"rotated\"",
                    "User:demoted",
                    "User:banned",
                    id,
                ] {
                    ensure!(report.contains(part), "{part}: {report}");
                }
                ensure!(!report.contains("unchanged"), "{report}");
            }
            for (login, if_kept, if_undone) in [
                (Login::password("unchanged", "old"), 200, 200),
                (Login::password("leaked", "old"), 401, 200),
                (Login::password("rotated", "old"), 401, 200),
                (Login::password("rotated", "new"), 200, 401),
                (Login::password("demoted", "old"), 403, 200),
                (Login::password("banned", "old"), 403, 200),
                (Login::Token(token), 401, 200),
            ] {
                let read = Api::with_login(cluster, 1, &login)?.get("salaries");
                wait_for_status(read, if are_kept { if_kept } else { if_undone }).await?;
            }
            Ok(())
        })?;
    }
    Ok(())
}

#[test]
fn scoped_token_of_a_providers_login_lasts_no_longer_than_a_delegation_token() -> Result<()> {
    let provider = TokenIssuer::new()?;
    scenario(&provider.cluster_spec(1), async |cluster| {
        cluster
            .allow("leaver", Operation::Read, Resource::topic("t"))
            .await?;
        let login = Login::Token(provider.token("leaver"));
        let request = async |cluster: &Cluster, login: Option<&Login>, days: u64, status: u16| {
            let api = login.map_or_else(
                || Api::new(cluster, 1),
                |it| Api::with_login(cluster, 1, it),
            )?;
            let scope =
                json!({ "topic": "t", "permission": "read", "expires_in_ms": days * DAY_MS });
            wait_for_status(api.post_json(paths::TOKENS, &scope), status).await
        };
        let rejection = request(cluster, Some(&login), 8, 400).await?.to_string();
        ensure!(
            rejection.contains("scoped.token.max.lifetime.ms"),
            "{rejection}"
        );
        let issued = request(cluster, Some(&login), 7, 201).await?;
        request(cluster, None, 3_650, 201).await?;
        ensure!(!run(cluster, "health").await?.contains("scoped token"));

        cluster
            .node(NodeName::Broker(1))?
            .set("scoped.token.max.lifetime.ms", DAY_MS)?;
        cluster.kill_all()?;
        cluster.restart_all().await?;
        request(cluster, None, 2, 400).await?;
        request(cluster, Some(&login), 1, 201).await?;
        cluster
            .wait_for_output("health", &["and 1 more last longer"])
            .await?;
        let holder = Api::with_login(cluster, 1, &Login::None)?;
        let token = issued["token"].as_str().context("no token")?;
        expect(holder.get("t").bearer_auth(token), 404).await?;
        expect(holder.request(Method::GET, paths::TOKENS), 401)
            .await
            .map(drop)
    });
    Ok(())
}

/// Returns the advertised address of a client listener, which moves if its default port is taken.
fn logged_address(server: &Server, listener: &str) -> Result<String> {
    let lines = server.log_lines(&format!("listener=\"{listener}\""));
    let address = lines
        .iter()
        .find_map(|line| line.split("advertised=\"").nth(1)?.split('"').next());
    Ok(address.context("no such listener")?.to_owned())
}

async fn http_status(address: &str, path: &str, headers: &str) -> Result<u16> {
    let request = format!("GET {path} HTTP/1.1\r\nhost: localhost\r\n{headers}\r\n");
    let response = exchange(address, &[request.as_bytes()]).await?;
    response.status.context("no response")
}

#[test]
fn undeclared_http_listener_needs_a_declared_login_or_serves_only_health_checks() -> Result<()> {
    /// The login `shop:secret`.
    const SHOP: &str = "authorization: Basic c2hvcDpzZWNyZXQ=\r\n";
    const USERS: &str =
        "org.apache.kafka.common.security.plain.PlainLoginModule required user_shop=\"secret\";";
    trimaran_tests::cluster::in_namespace(1, async || {
        for (protocol, opens, logged, without_login, with_login) in [
            (
                "SASL_PLAINTEXT",
                false,
                "needs one of their logins",
                401,
                200,
            ),
            ("SSL", false, "serves only health checks", 401, 401),
            ("SSL", true, "", 200, 200),
        ] {
            let mut server = Server::unconfigured()?;
            server.set(
                "listeners",
                format!("{protocol}://localhost:9092,CONTROLLER://localhost:9093"),
            );
            server.set("listener.security.protocol.map", "CONTROLLER:PLAINTEXT");
            if protocol == "SSL" {
                let authority = Authority::create("test", valid_for_days(1))?;
                let issued = authority.issue_client("node", valid_for_days(1))?;
                std::fs::write(server.path("node.pem"), issued.keystore_pem())?;
                std::fs::write(server.path("ca.pem"), authority.certificate_pem())?;
                server.set("ssl.keystore.location", "node.pem");
                server.set("ssl.truststore.location", "ca.pem");
                server.set("ssl.client.auth", "required");
            } else {
                server.set("sasl.enabled.mechanisms", "PLAIN");
                server.set("sasl.jaas.config", USERS);
            }
            if opens {
                server.set("http.authentication", "none");
            }
            server.start().await?;
            let http = logged_address(&server, "HTTP")?;
            assert_eq!(http_status(&http, "/readyz", "").await?, 200);
            assert_eq!(
                http_status(&http, "/topics", "").await?,
                without_login,
                "{protocol}"
            );
            assert_eq!(
                http_status(&http, "/topics", SHOP).await?,
                with_login,
                "{protocol}"
            );
            let advice = server.log_lines("http.authentication=none").concat();
            assert!(
                advice.contains(logged) && advice.is_empty() == opens,
                "{advice}"
            );
            server.stop().await?;
        }
        Ok(())
    })
}

#[test]
fn undeclared_kafka_listener_needs_the_login_of_the_http_listener() -> Result<()> {
    block_on(async {
        let mut server = Server::combined()?;
        let [controller, inter_node] = [local_address()?, local_address()?];
        let listeners =
            format!("HTTP://127.0.0.1:0,CONTROLLER://{controller},INTER_NODE://{inter_node}");
        server.set("listeners", listeners);
        server.set("controller.quorum.voters", format!("1@{controller}"));
        server.set("http.authentication", "basic");
        server.set("allow.everyone.if.no.acl.found", true);
        server.start().await?;
        let mut kafka = KafkaConnection::open_any(&logged_address(&server, "PLAINTEXT")?).await?;
        let offered = kafka
            .call(
                1,
                &message!(SaslHandshakeRequest {
                    mechanism: text("PLAIN")
                }),
            )
            .await?;
        ensure!(
            offered.mechanisms == [text::<StrBytes>("SCRAM-SHA-256"), text("SCRAM-SHA-512")],
            "{offered:?}"
        );
        let mut kafka = KafkaConnection::open_any(&logged_address(&server, "PLAINTEXT")?).await?;
        let created = message!(CreateTopicsRequest {
            topics: [{ name: text("t"), num_partitions: 1, replication_factor: 1 }]
        });
        ensure!(kafka.call(5, &created).await.is_err());
        Ok(())
    })
}

#[tokio::test]
async fn files_with_secrets_are_private_and_a_dev_directory_stays_out_of_git() -> Result<()> {
    let mut dev = Dev::start(1, 1, &["--secure", "--tiered"]).await?;
    let status = "git init -q . && git status --porcelain --untracked-files=all .trimaran-dev";
    ensure!(dev.run(status)?.is_empty());
    dev.run("echo /own > .trimaran-dev/.gitignore && touch .trimaran-dev/own")?;
    // A broker writes its checkpoint when it stops.
    dev.restart().await?;
    dev.run("trimaran backup checkpoint")?;
    let untracked = dev.run(status)?;
    ensure!(
        untracked.trim() == "?? .trimaran-dev/.gitignore",
        "{untracked}"
    );
    let folders = dev.run("stat -c '%a' .trimaran-dev/bucket/*/")?;
    ensure!(folders.lines().all(|mode| mode.ends_with('0')), "{folders}");
    dev.run("trimaran metadata save saved && trimaran support-bundle")?;
    let inside = "bucket controller-1 broker-1/metadata/image-checkpoint logs/*.audit.log dev.sock \
                  certs/ca.key certs/*-1.pem client/admin.password client/*.conf client/*.properties";
    let modes = dev.run(&format!(
        "stat -c '%a %n' saved trimaran-support-* && cd .trimaran-dev && stat -c '%a %n' {inside}"
    ))?;
    ensure!(
        modes.lines().all(|line| line[1..].starts_with("00 ")),
        "{modes}"
    );
    Ok(())
}
