//! [`Bystander`]: a well-behaved client that must see no error while a scenario runs.

use std::time::Duration;

use anyhow::{Context as _, Result};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use trimaran_tests::client::write_one;
use trimaran_tests::cluster::Cluster;
use trimaran_tests::until;

use super::{TIMEOUT, admin_login};

const TOPIC: &str = "bystander";
/// The pause between rounds, which leaves CPU time for the cluster.
const PAUSE: Duration = Duration::from_millis(20);

/// Produces over one Kafka connection and over HTTPS to a cluster with one broker, without retries.
pub(super) struct Bystander {
    stop: watch::Sender<bool>,
    task: JoinHandle<Result<()>>,
}

impl Bystander {
    pub(super) async fn start(cluster: &Cluster) -> Result<Self> {
        let (rest, admin) = cluster.clients()?;
        admin.create_topic(TOPIC, 1, 1, &[]).await?;
        let mut kafka = cluster.kafka_as(1, &admin_login()).await?;
        until("the first record", TIMEOUT, async || {
            kafka.produce(TOPIC, b"first").await.map(Some)
        })
        .await?;
        let (stop, stopped) = watch::channel(false);
        let task = tokio::spawn(async move {
            loop {
                // The last round starts after the scenario has ended.
                let is_last = *stopped.borrow();
                kafka.produce(TOPIC, b"value").await?;
                write_one(&rest, TOPIC, 0).await?;
                if is_last {
                    return Ok(());
                }
                tokio::time::sleep(PAUSE).await;
            }
        });
        Ok(Self { stop, task })
    }

    /// Stops the client, and fails if any of its requests has failed.
    pub(super) async fn finish(self) -> Result<()> {
        self.stop.send_replace(true);
        self.task
            .await?
            .context("a well-behaved client saw an error")
    }
}
