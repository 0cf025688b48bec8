//! Writes continue beside a silent broker or a hung disk, although no session or lag time expires.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;
use trimaran_tests::client::Admin;
use trimaran_tests::client::Rest;
use trimaran_tests::cluster::NodeName;
use trimaran_tests::cluster::{Cluster, ClusterSpec, SlowDisk, scenario};
use trimaran_tests::until;

const TIMEOUT: Duration = Duration::from_secs(120);
const SICK: NodeName = NodeName::Broker(1);

fn patient_cluster() -> ClusterSpec {
    ClusterSpec::new(1, 3)
        .controller_setting("broker.session.timeout.ms", 600_000)
        .broker_setting("broker.session.timeout.ms", 600_000)
        .broker_setting("replica.lag.time.max.ms", 600_000)
}

/// Returns a client of a broker that stays healthy.
fn healthy_admin(cluster: &Cluster) -> Result<Admin> {
    let address = cluster.node(NodeName::Broker(2))?.address().to_owned();
    Ok(Admin::new(Rest::new(
        cluster.http().clone(),
        vec![address],
        1,
    )?))
}

/// Creates a topic of which each broker leads two partitions.
async fn create_topic(admin: &Admin) -> Result<()> {
    admin.create_topic("t", 6, 3, &[]).await?;
    for partition in 0..6 {
        until("the first write", TIMEOUT, async || {
            write(admin, partition).await.map(Some)
        })
        .await?;
    }
    admin.wait_for_full_isr("t", TIMEOUT).await
}

async fn write(admin: &Admin, partition: u32) -> Result<()> {
    let (path, body) = (
        format!("/topics/t/partitions/{partition}"),
        json!({ "records": [{ "value": "YQ==" }] }),
    );
    let response =
        tokio::time::timeout(Duration::from_secs(5), admin.rest().post(&path, &body)).await??;
    ensure!(response.body["offsets"][0]["offset"].is_u64(), "{response}");
    Ok(())
}

async fn write_to_all_partitions(admin: &Admin) -> Result<()> {
    let writes = (0..6).map(async |partition| {
        until("a write", TIMEOUT, async || {
            write(admin, partition).await.map(Some)
        })
        .await
    });
    futures_util::future::try_join_all(writes).await.map(drop)
}

#[test]
fn silent_broker_is_bypassed_as_leader_and_as_follower_and_returns() {
    scenario(&patient_cluster(), async |cluster| {
        let admin = healthy_admin(cluster)?;
        create_topic(&admin).await?;
        cluster.node_mut(SICK)?.pause()?;
        write_to_all_partitions(&admin).await?;
        cluster.node_mut(SICK)?.resume()?;
        admin.wait_for_full_isr("t", TIMEOUT).await
    });
}

#[test]
fn hung_log_directory_is_bypassed_and_named_and_returns() -> Result<()> {
    let Some(disk) = SlowDisk::build()? else {
        return Ok(());
    };
    scenario(
        &disk.apply_to(patient_cluster().broker_setting("num.network.threads", 1)),
        async |cluster| {
            let first = cluster.node(SICK)?.data_path().to_owned();
            let second = first.with_extension("second");
            let log_dirs = format!("log.dirs={},{}", first.display(), second.display());
            cluster.kill(SICK)?;
            cluster
                .node_mut(SICK)?
                .add_arguments(["--set".to_owned(), log_dirs]);
            cluster.restart(SICK).await?;
            let admin = healthy_admin(cluster)?;
            create_topic(&admin).await?;
            disk.hang(&second)?;
            write_to_all_partitions(&admin).await?;
            let expected = format!("the log directory {} is slow", second.display());
            until(&expected, TIMEOUT, async || {
                let health = admin.rest().get("/v1/health").await?;
                ensure!(health.body.to_string().contains(&expected), "{health}");
                Ok(Some(()))
            })
            .await?;
            disk.release()?;
            admin.wait_for_full_isr("t", TIMEOUT).await
        },
    );
    Ok(())
}
