//! A worker of `/v1/groups` gets each record until it acknowledges it, and an error for every gap.

use anyhow::{Context as _, Result, ensure};
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use trimaran_api::paths;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

use super::TIMEOUT;
use super::client::{
    Api, check_members, check_status, column, create_topic, expect, expect_replay, leader,
    send_with_retries, values, wait_for_status,
};
use crate::scenarios::mirrors::run;
use crate::scenarios::transactions::{Identity, TOPIC, TransactionalProducer};

fn spec(brokers: u32) -> ClusterSpec {
    ClusterSpec::new(1, brokers)
        .broker_setting("offsets.topic.num.partitions", 1)
        .broker_setting("transaction.state.log.num.partitions", 1)
}

/// A worker of a group that reads the topic of the same name.
struct Worker<'a> {
    api: &'a Api,
    group: &'a str,
}

impl Worker<'_> {
    fn post(&self, action: &str, body: &Value) -> RequestBuilder {
        self.api
            .post_json(&format!("/v1/groups/{}/{action}", self.group), body)
    }

    /// Returns a request for records with the members of `body`. By default, its lease outlasts the test.
    fn request(&self, mut body: Value) -> RequestBuilder {
        body["topic"] = self.group.into();
        if body["lease_ms"].is_null() {
            body["lease_ms"] = 600_000.into();
        }
        self.post("receive", &body)
    }

    /// Sends a request for records, checks their values, and returns the receipt.
    async fn receive(&self, body: Value, expected: Value) -> Result<Value> {
        let mut response = check_status(send_with_retries(self.request(body)).await?, 200).await?;
        ensure!(
            values(&response) == expected,
            "expected {expected} in {response}"
        );
        Ok(response["receipt"].take())
    }

    async fn change(&self, action: &str, receipt: &Value, status: u16) -> Result<Value> {
        let request = self.post(action, &json!({ "receipt": receipt }));
        check_status(send_with_retries(request).await?, status).await
    }

    async fn leave(&self, receipt: &Value) -> Result<()> {
        expect(
            self.post("release", &json!({ "receipt": receipt, "leave": true })),
            204,
        )
        .await
        .map(drop)
    }

    async fn describe(&self) -> Result<Value> {
        wait_for_status(
            self.api
                .request(Method::GET, &format!("/v1/groups/{}", self.group)),
            200,
        )
        .await
    }

    async fn wait_for_members(&self, count: usize) -> Result<Value> {
        until("the group's members", TIMEOUT, async || {
            let group = self.describe().await?;
            ensure!(
                group["members"].as_array().map(Vec::len) == Some(count),
                "{group}"
            );
            Ok(Some(group))
        })
        .await
    }

    /// Checks that a request for records meets a gap, and returns the error's details.
    async fn expect_gap(&self, body: Value, cause: &str) -> Result<Value> {
        let details = wait_for_status(self.request(body), 410).await?["details"].take();
        ensure!(details["cause"] == cause, "{details}");
        Ok(details)
    }
}

#[test]
fn records_return_until_they_are_acknowledged_at_any_broker() {
    scenario(&spec(3), async |cluster| {
        create_topic(cluster, "t", 1, &[]).await?;
        let apis = [
            Api::new(cluster, 1)?,
            Api::new(cluster, 2)?,
            Api::new(cluster, 3)?,
        ];
        let workers = apis.each_ref().map(|api| Worker { api, group: "t" });
        apis[0].write("t", json!([0, 1, 2, 3, 4, 5, 6, 7])).await?;
        let next = |receipt: &Value| json!({ "acknowledge": receipt, "max_records": 2 });
        let first = workers[0].receive(next(&json!("")), json!([0, 1])).await?;
        // The response to the first attempt is lost.
        workers[1].receive(next(&first), json!([2, 3])).await?;
        let second = workers[2].receive(next(&first), json!([2, 3])).await?;
        workers[0].change("extend", &second, 204).await?;
        workers[1].change("release", &second, 204).await?;
        for action in ["acknowledge", "extend"] {
            ensure!(
                workers[2].change(action, &second, 409).await?["details"]["cause"] == "lease_ended"
            );
        }
        let third = workers[0]
            .receive(next(&json!(null)), json!([2, 3]))
            .await?;
        check_invalid_requests(&workers[0], &third).await?;

        let coordinator = leader(cluster, "__consumer_offsets").await?;
        cluster.kill(NodeName::Broker(coordinator))?;
        let survivor = &workers[coordinator as usize % 3];
        // The new coordinator may not know the latest lease, but it never skips its records.
        let response =
            send_with_retries(survivor.post("acknowledge", &json!({ "receipt": third }))).await?;
        let expected = match response.status().as_u16() {
            204 => json!([4, 5, 6, 7]),
            _ => check_status(response, 409)
                .await
                .map(|_| json!([2, 3, 4, 5, 6, 7]))?,
        };
        survivor.leave(&third).await?;
        let last = survivor.receive(json!({}), expected).await?;
        for _ in 0..2 {
            survivor.change("acknowledge", &last, 204).await?;
        }
        let group = survivor.describe().await?;
        check_members(
            &group["partitions"][0],
            &json!({ "offset": 8, "end_offset": 8, "lag": 0 }),
        )
    });
}

async fn check_invalid_requests(worker: &Worker<'_>, receipt: &Value) -> Result<()> {
    for body in [
        json!({ "acknowledge": "damaged" }),
        json!({ "lease_ms": 999 }),
        json!({ "max_records": 0 }),
    ] {
        expect(worker.request(body), 400).await?;
    }
    expect(worker.request(json!({ "receipt": receipt })), 422).await?;
    let other = Worker {
        api: worker.api,
        group: "missing",
    };
    other.change("acknowledge", receipt, 400).await?;
    expect(other.request(json!({})), 404).await.map(drop)
}

#[test]
fn workers_share_partitions_and_slow_ones_are_reported() {
    scenario(&spec(1), async |cluster| {
        let api = Api::new(cluster, 1)?;
        check_sharing(
            cluster,
            &Worker {
                api: &api,
                group: "shared",
            },
        )
        .await?;
        check_slow_worker(
            cluster,
            &Worker {
                api: &api,
                group: "slow",
            },
        )
        .await?;
        check_transactions(
            cluster,
            &Worker {
                api: &api,
                group: "inputs",
            },
        )
        .await?;
        check_changed_topic(
            cluster,
            &Worker {
                api: &api,
                group: "grown",
            },
        )
        .await?;
        check_administration(
            cluster,
            &Worker {
                api: &api,
                group: "replayed",
            },
        )
        .await
    });
}

async fn check_sharing(cluster: &Cluster, worker: &Worker<'_>) -> Result<()> {
    create_topic(cluster, worker.group, 2, &[]).await?;
    worker.api.write("shared?partition=0", json!([0])).await?;
    let of_a = worker.receive(json!({ "member": "a" }), json!([0])).await?;
    // A worker that restarts under its name need not wait for its lease.
    worker.receive(json!({ "member": "a" }), json!([0])).await?;
    let of_b = worker
        .receive(json!({ "member": "b", "wait_ms": 0 }), json!([]))
        .await?;
    let of_a = worker
        .receive(json!({ "acknowledge": of_a, "wait_ms": 0 }), json!([]))
        .await?;
    let group = worker.wait_for_members(2).await?;
    let members = column(&group["partitions"], "member");
    ensure!(
        members[0].is_string() && members[1].is_string() && members[0] != members[1],
        "{group}"
    );
    worker.api.write("shared?partition=0", json!([1])).await?;
    worker.api.write("shared?partition=1", json!([2])).await?;
    let mut received = Vec::new();
    for receipt in [of_a, of_b] {
        let response = expect(worker.request(json!({ "acknowledge": receipt })), 200).await?;
        received.push(values(&response));
    }
    received.sort_by_key(Value::to_string);
    ensure!(received == [json!([1]), json!([2])], "{received:?}");
    Ok(())
}

async fn check_slow_worker(cluster: &Cluster, worker: &Worker<'_>) -> Result<()> {
    create_topic(cluster, worker.group, 1, &[]).await?;
    worker.api.write(worker.group, json!([0])).await?;
    for count in 1..=3 {
        let receipt = worker
            .receive(json!({ "lease_ms": 1_000 }), json!([0]))
            .await?;
        ensure!(worker.wait_for_members(0).await?["expired_leases"] == count);
        let error = expect(worker.request(json!({ "acknowledge": receipt })), 409).await?;
        ensure!(error["details"]["cause"] == "lease_ended", "{error}");
    }
    let health = expect(worker.api.request(Method::GET, paths::HEALTH), 200)
        .await?
        .to_string();
    ensure!(
        health.contains(r#"\"slow\" keeps repeating the same records"#),
        "{health}"
    );
    ensure!(
        run(cluster, "group describe slow")
            .await?
            .contains("Expired leases")
    );
    Ok(())
}

async fn check_transactions(cluster: &Cluster, worker: &Worker<'_>) -> Result<()> {
    for topic in [worker.group, "outputs"] {
        create_topic(cluster, topic, 1, &[]).await?;
    }
    worker.api.write(worker.group, json!([0, 1])).await?;
    let transaction = |receipt: &Value, value: &str| {
        let body =
            json!({ "acknowledge": receipt, "records": [{ "topic": "outputs", "value": value }] });
        worker.api.post_json(paths::TRANSACTIONS, &body)
    };
    let settings = json!({ "member": "a", "max_records": 1 });
    let stale = worker.receive(settings.clone(), json!([0])).await?;
    let current = worker.receive(settings, json!([0])).await?;
    let committed = wait_for_status(transaction(&current, "first"), 200).await?;
    expect_replay(transaction(&current, "first"), &committed).await?;
    // A receipt of another delivery of the same records cannot store a second output.
    let error = expect(transaction(&stale, "second"), 409).await?;
    check_members(
        &error["details"],
        &json!({ "cause": "lease_ended", "outcome": "nothing-written" }),
    )?;
    let next = worker
        .receive(json!({ "acknowledge": current }), json!([1]))
        .await?;
    worker.change("acknowledge", &next, 204).await?;
    expect(transaction(&next, "acknowledged before"), 409).await?;
    worker
        .api
        .wait_for_values("outputs", json!(["first"]))
        .await
}

/// Changes the topic of a named worker that sends no receipt with `receive`, as one with transactions does.
async fn check_changed_topic(cluster: &Cluster, worker: &Worker<'_>) -> Result<()> {
    create_topic(cluster, worker.group, 1, &[]).await?;
    worker.api.write(worker.group, json!([0])).await?;
    let named = || json!({ "member": "a" });
    let receipt = worker.receive(named(), json!([0])).await?;
    expect(
        worker.post("receive", &json!({ "member": "a", "topic": "inputs" })),
        409,
    )
    .await?;

    let topic = |method| worker.api.request(method, "/v1/topics/grown");
    expect(topic(Method::PATCH).json(&json!({ "partitions": 2 })), 200).await?;
    worker.change("acknowledge", &receipt, 204).await?;
    worker
        .api
        .write("grown?partition=1", json!([1, 2, 3]))
        .await?;
    run(cluster, "topic delete-records grown -p 1 --before 2").await?;
    let gap = worker.expect_gap(named(), "deleted").await?;
    let receipt = worker
        .receive(json!({ "acknowledge": gap["receipt"] }), json!([3]))
        .await?;
    worker.change("acknowledge", &receipt, 204).await?;
    ensure!(worker.describe().await?["skipped_offsets"] == 2);

    expect(topic(Method::DELETE), 204).await?;
    create_topic(cluster, worker.group, 1, &[]).await?;
    worker.api.write(worker.group, json!([4])).await?;
    let gap = worker.expect_gap(named(), "recreated").await?;
    worker.change("acknowledge", &gap["receipt"], 204).await?;
    worker.receive(named(), json!([4])).await.map(drop)
}

async fn check_administration(cluster: &Cluster, worker: &Worker<'_>) -> Result<()> {
    create_topic(cluster, worker.group, 1, &[]).await?;
    worker.api.write(worker.group, json!([0, 1, 2])).await?;
    let seek = |to: Value| worker.post("seek", &json!({ "topic": worker.group, "to": to }));
    let delete = || worker.api.request(Method::DELETE, "/v1/groups/replayed");
    expect(seek(json!({ "offset": 4 })), 400).await?;
    expect(seek(json!({ "timestamp": 1_800_000_000 })), 400).await?;
    expect(seek(json!({ "offset": 2 })), 200).await?;
    let receipt = worker.receive(json!({}), json!([2])).await?;
    expect(seek(json!("earliest")), 409).await?;
    expect(delete(), 409).await?;
    worker.change("acknowledge", &receipt, 204).await?;
    let moved = expect(seek(json!("earliest")), 200).await?;
    check_members(&moved["partitions"][0], &json!({ "before": 3, "after": 0 }))?;
    // The receipt from before the seek must not undo it.
    worker.change("acknowledge", &receipt, 409).await?;
    worker
        .leave(&worker.receive(json!({}), json!([0, 1, 2])).await?)
        .await?;
    expect(delete(), 204).await?;
    expect(delete(), 404).await?;
    expect(
        worker.api.request(Method::GET, "/v1/groups?topic=grown"),
        400,
    )
    .await?;
    let list = expect(worker.api.request(Method::GET, paths::GROUPS), 200).await?;
    ensure!(
        column(&list["groups"], "group") == json!(["grown", "inputs", "shared", "slow"]),
        "{list}"
    );
    Ok(())
}

#[test]
fn successor_of_a_kafka_consumer_waits_for_its_transaction() {
    scenario(&spec(1), async |cluster| {
        create_topic(cluster, TOPIC, 1, &[]).await?;
        let api = Api::new(cluster, 1)?;
        let worker = Worker {
            api: &api,
            group: TOPIC,
        };
        api.write(TOPIC, json!([0, 1, 2, 3, 4, 5, 6, 7])).await?;
        let producer = TransactionalProducer::new(cluster, TOPIC, true);
        for (offset, commits, expected) in [(2, true, json!([2])), (5, false, json!([3]))] {
            let identity = stage_offset(&producer, offset).await?;
            worker
                .receive(json!({ "member": "a", "wait_ms": 500 }), json!([]))
                .await?;
            let waiting = worker.receive(json!({ "member": "a", "max_records": 1 }), expected);
            let (receipt, _) = tokio::try_join!(waiting, producer.end(identity, commits))?;
            worker.change("acknowledge", &receipt, 204).await?;
            worker.leave(&receipt).await?;
        }

        let identity = stage_offset(&producer, 6).await?;
        let settings = json!({ "name": "b", "format": "json", "auto.commit.enable": false });
        expect(
            api.post_json(&format!("/consumers/{TOPIC}"), &settings),
            200,
        )
        .await?;
        let path = |action| format!("/consumers/{TOPIC}/instances/b/{action}");
        expect(
            api.post_json(&path("subscription"), &json!({ "topics": [TOPIC] })),
            204,
        )
        .await?;
        let poll = || expect(api.request(Method::GET, &path("records?timeout=500")), 200);
        ensure!(poll().await? == json!([]));
        // A commit of the old position would take precedence over the transaction's offset.
        api.request(Method::POST, &path("offsets"))
            .send()
            .await?
            .error_for_status()?;
        producer.end(identity, true).await?;
        let records = until("a poll with records", TIMEOUT, async || {
            Ok(Some(poll().await?).filter(|records| *records != json!([])))
        })
        .await?;
        ensure!(column(&records, "value") == json!([6, 7]), "{records}");
        Ok(())
    });
}

#[test]
fn open_kafka_transaction_delays_only_its_own_partition() {
    scenario(&spec(1), async |cluster| {
        create_topic(cluster, TOPIC, 2, &[]).await?;
        let api = Api::new(cluster, 1)?;
        for partition in 0..2 {
            api.write(
                &format!("{TOPIC}?partition={partition}"),
                json!([partition]),
            )
            .await?;
        }
        let mut producer = TransactionalProducer::new(cluster, TOPIC, true);
        producer.timeout_ms = 600_000;
        stage_offset(&producer, 1).await?;
        let worker = Worker {
            api: &api,
            group: TOPIC,
        };
        let receipt = worker.receive(json!({}), json!([1])).await?;
        let transaction = api.post_json(paths::TRANSACTIONS, &json!({ "acknowledge": receipt }));
        check_status(send_with_retries(transaction).await?, 200).await?;
        until("the offset of the other partition", TIMEOUT, async || {
            let group = worker.describe().await?;
            ensure!(
                column(&group["partitions"], "offset") == json!([null, 1]),
                "{group}"
            );
            Ok(Some(()))
        })
        .await
    });
}

/// Begins a transaction that commits `offset` in partition 0, and leaves it open.
async fn stage_offset(producer: &TransactionalProducer, offset: i64) -> Result<Identity> {
    until("a pending offset", TIMEOUT, async || {
        let identity = producer.init_producer_id().await?;
        producer.commit_position(identity, offset).await?;
        Ok(Some(identity))
    })
    .await
}

#[test]
fn group_reports_deleted_and_truncated_records_and_a_recreated_topic() {
    let spec = spec(2).broker_setting("offsets.topic.replication.factor", 1);
    scenario(&spec, async |cluster| {
        create_topic(cluster, "t", 1, &[]).await?;
        let api = Api::new(cluster, 1)?;
        let worker = Worker {
            api: &api,
            group: "t",
        };
        api.write("t", json!([0, 1, 2, 3])).await?;
        let receipt = worker
            .receive(json!({ "max_records": 1 }), json!([0]))
            .await?;
        run(cluster, "topic delete-records t -p 0 --before 3").await?;
        worker
            .expect_gap(json!({ "acknowledge": receipt }), "deleted")
            .await?;
        // The gap stays until a worker accepts it.
        let gap = worker
            .expect_gap(json!({ "acknowledge": receipt }), "deleted")
            .await?;
        ensure!(
            gap["partitions"]
                == json!([{ "partition": 0, "cause": "deleted", "offset": 1, "next_offset": 3 }])
        );
        let receipt = worker
            .receive(json!({ "acknowledge": gap["receipt"] }), json!([3]))
            .await?;

        expect(api.request(Method::DELETE, "/v1/topics/t"), 204).await?;
        create_topic(
            cluster,
            "t",
            1,
            &[
                ("min.insync.replicas", "1"),
                ("unclean.leader.election.enable", "true"),
            ],
        )
        .await?;
        api.write("t", json!([4])).await?;
        let gap = worker
            .expect_gap(json!({ "acknowledge": receipt }), "recreated")
            .await?;
        let receipt = worker
            .receive(json!({ "acknowledge": gap["receipt"] }), json!([4]))
            .await?;
        worker.change("acknowledge", &receipt, 204).await?;
        worker.leave(&receipt).await?;
        check_unclean_election(cluster).await
    });
}

async fn receive_jobs(api: &Api) -> Result<Value> {
    let body = json!({ "topic": "t", "max_records": 10 });
    wait_for_status(api.post_json("/v1/queues/jobs/receive", &body), 200).await
}

/// Replaces two records that the group and a queue have finished.
async fn check_unclean_election(cluster: &mut Cluster) -> Result<()> {
    let old_leader = leader(cluster, "__consumer_offsets").await?;
    let new_leader = 3 - old_leader;
    leader(cluster, "t").await?;
    cluster.kill(NodeName::Broker(new_leader))?;
    let api = Api::new(cluster, old_leader)?;
    let worker = Worker {
        api: &api,
        group: "t",
    };
    api.write("t", json!(["lost", "lost"])).await?;
    let receipt = worker.receive(json!({}), json!(["lost", "lost"])).await?;
    worker.change("acknowledge", &receipt, 204).await?;
    worker.leave(&receipt).await?;
    for group in ["sought", "moved"] {
        let path = format!("/v1/groups/{group}/seek");
        expect(
            api.post_json(&path, &json!({ "topic": "t", "to": "latest" })),
            200,
        )
        .await?;
    }
    // The second group is new to `/v1`, so only its first worker can protect the offset.
    for group in ["moved", "adopted"] {
        cluster
            .trimaran(&["group", "seek", group, "--topic", "t", "--to", "-1"])
            .await?;
    }
    let first_read = |group: &str| {
        api.post_json(
            &format!("/v1/groups/{group}/receive"),
            &json!({ "topic": "t" }),
        )
    };
    let adopted = wait_for_status(first_read("adopted"), 200).await?;
    ensure!(values(&adopted) == json!(["lost"]), "{adopted}");
    Worker {
        api: &api,
        group: "adopted",
    }
    .leave(&adopted["receipt"])
    .await?;
    let jobs = receive_jobs(&api).await?;
    ensure!(values(&jobs) == json!([4, "lost", "lost"]), "{jobs}");
    let receipts = json!({ "receipts": column(&jobs["records"], "receipt") });
    expect(api.post_json("/v1/queues/jobs/acknowledge", &receipts), 200).await?;
    cluster.kill(NodeName::Broker(old_leader))?;
    cluster.restart(NodeName::Broker(new_leader)).await?;
    // The log grows past the group's offset, so that only the leader epoch shows the loss.
    Api::new(cluster, new_leader)?
        .write("t", json!([5, 6, 7]))
        .await?;
    cluster.restart(NodeName::Broker(old_leader)).await?;
    let gap = worker
        .expect_gap(json!({ "member": "a" }), "truncated")
        .await?;
    for group in ["sought", "moved", "adopted"] {
        let response = wait_for_status(first_read(group), 410).await?;
        ensure!(
            response["details"]["cause"] == "truncated",
            "{group}: {response}"
        );
    }
    // If the lost records had a leader epoch of their own, the logs may differ anywhere in the preceding one.
    let expected = if gap["partitions"][0]["next_offset"] == 0 {
        json!([4, 5, 6, 7])
    } else {
        json!([5, 6, 7])
    };
    let jobs = receive_jobs(&api).await?;
    ensure!(values(&jobs) == expected, "{jobs}");
    let receipt = gap.get("receipt").context("no receipt")?;
    worker
        .receive(json!({ "acknowledge": receipt }), expected)
        .await
        .map(drop)
}
