//! [`scenario`]: runs a test on a fresh cluster and prints the node logs if it fails.

use std::pin::{Pin, pin};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};

use super::{Cluster, ClusterSpec};

/// Environment variable that enables the long form of every test.
const LONG_RUN: &str = "TRIMARAN_LONG";

/// A scenario that exceeds this is considered hung.
const SCENARIO_TIMEOUT: Duration = Duration::from_secs(240);

/// Returns whether `TRIMARAN_LONG` is enabled.
pub fn is_long_run() -> bool {
    std::env::var_os(LONG_RUN).is_some_and(|value| value != "0" && !value.is_empty())
}

/// Runs a future to completion on a new runtime.
pub fn block_on<T>(future: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .context("cannot create a runtime")?;
    // Without the future's type, tokio's code is compiled once instead of once for each test.
    let future: Pin<&mut dyn Future<Output = Result<T>>> = pin!(future);
    runtime.block_on(future)
}

/// Starts the cluster of `spec`, runs `body`, and checks that no process died or panicked.
///
/// # Panics
/// Panics if the scenario fails. The message includes the cause and the tail of each log, and the
/// cluster's directory is kept.
pub fn scenario<F>(spec: &ClusterSpec, body: F)
where
    F: AsyncFnOnce(&mut Cluster) -> Result<()>,
{
    configured_scenario(spec, |_| Ok(()), body);
}

/// Runs a [`scenario`] whose nodes need settings of their own, which `configure` sets before they start.
///
/// # Panics
/// Panics if the scenario fails.
pub fn configured_scenario<F>(
    spec: &ClusterSpec,
    configure: impl Fn(&Cluster) -> Result<()>,
    body: F,
) where
    F: AsyncFnOnce(&mut Cluster) -> Result<()>,
{
    let mut started = Instant::now();
    let outcome = block_on(async {
        let mut cluster = Cluster::start_with_data(spec, configure).await?;
        started = Instant::now();
        let timeout = if is_long_run() {
            SCENARIO_TIMEOUT * 4
        } else {
            SCENARIO_TIMEOUT
        };
        let result = match tokio::time::timeout(timeout, body(&mut cluster)).await {
            Ok(result) => result,
            Err(_) => Err(anyhow::anyhow!("the scenario took longer than {timeout:?}")),
        };
        let Err(error) = result.and_then(|()| cluster.check_health()) else {
            return Ok(());
        };
        cluster.keep_directory();
        Err(error.context(cluster.report()))
    });
    let seconds = started.elapsed().as_secs_f32();
    if let Err(error) = outcome {
        // Print the reason before and after the report, because long output is often truncated.
        let mut causes: Vec<String> = error.chain().map(ToString::to_string).collect();
        let report = if causes.len() > 1 {
            causes.remove(0)
        } else {
            String::new()
        };
        let reason = causes.join(": ");
        panic!("{reason}\n{report}\nfailed after {seconds:.1} s: {reason}");
    }
    eprintln!("passed in {seconds:.1} s");
}
