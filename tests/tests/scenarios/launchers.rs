//! Tests what a passing suite cannot show: that each launcher starts several network threads, and
//! fails a test that overlooks a panic.

use anyhow::{Result, ensure};
use trimaran_tests::cluster::{Cluster, ClusterSpec, Dev, NETWORK_THREADS, Server, block_on};

const PANIC: &str = "thread worker panicked at leader.rs:1:1:";

fn check_threads(metrics: &str) -> Result<()> {
    let threads = metrics
        .matches("network_thread_busy_seconds_total{")
        .count();
    ensure!(threads == NETWORK_THREADS as usize, "{threads} threads");
    Ok(())
}

async fn metrics_of(address: &str) -> Result<String> {
    let http = trimaran_api::client::http_client(std::time::Duration::from_secs(30))?;
    let response = http.get(format!("http://{address}/metrics")).send().await?;
    Ok(response.text().await?)
}

#[test]
#[should_panic(expected = "leader.rs")]
fn cluster_has_several_threads_and_reports_a_panic() {
    /// Removes the directory that the cluster keeps after a panic.
    struct Cleanup(std::path::PathBuf);
    impl Drop for Cleanup {
        fn drop(&mut self) {
            let _ = std::fs::remove_dir_all(&self.0);
        }
    }
    let result = block_on(async {
        let cluster = Cluster::start(&ClusterSpec::new(1, 1)).await?;
        let _cleanup = Cleanup(cluster.path().to_owned());
        check_threads(&metrics_of(&cluster.broker_addresses()[0]).await?)?;
        std::fs::write(cluster.path().join("logs/controller-1.log"), PANIC)?;
        drop(cluster);
        Ok(())
    });
    result.unwrap();
}

#[test]
#[should_panic(expected = "leader.rs")]
fn server_has_several_threads_and_reports_a_panic() {
    let result = block_on(async {
        let mut server = Server::combined()?;
        server.start().await?;
        check_threads(&metrics_of(server.http_address()?).await?)?;
        Ok(std::fs::write(server.path("server.log"), PANIC)?)
    });
    result.unwrap();
}

#[test]
#[should_panic(expected = "broker-1.log panicked")]
fn dev_cluster_has_several_threads_and_reports_a_panic() {
    let result = block_on(async {
        let dev = Dev::start(1, 1, &[]).await?;
        check_threads(&dev.run("curl -sS localhost:8082/metrics")?)?;
        dev.run(&format!("echo {PANIC} >>.trimaran-dev/logs/broker-1.log"))
    });
    result.unwrap();
}
