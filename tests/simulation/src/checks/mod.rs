//! The checks that need the state of the nodes or knowledge of the faults. The history checker of
//! the `tests` crate judges what the clients observed.
//!
//! | check | what must hold |
//! |---|---|
//! | `P-METADATA equal-logs` | All controllers serve the same committed entries. |
//! | `P-METADATA equal-images` | A node's image equals the replay of those entries. |
//! | `P-ONE-LEADER leader-per-epoch` | Leader epochs never fall, and each has one leader. |
//! | `P-ISR clean-election` | A new leader was in sync or eligible. |
//! | `P-ACKED equal-replicas` | In-sync replicas have the same bytes. |
//! | `P-CORRUPT repair` | A corrupt segment is replaced. |
//! | `P-KEEP`, `P-LOUD` | See [`crate::disasters`]. |
//! | `P-MIRROR` | See [`crate::mirrors`]. |
//! | `P-TIER` | See [`tiering`], [`restore`] and [`crate::store`]. |
//! | `no-move-fills-a-disk`, `racks-converge` | See [`placement`]. |
//! | `cluster-starts`, `cluster-recovers` | Without faults, all replicas get in sync and writes succeed. |
//! | `writes-during-fault` | A fault of a minority stops writes only for a bounded time. |
//! | `straggler-leaves` | A silent or very slow broker loses its leaderships and leaves the ISRs within seconds. |
//! | `sessions-expire` | A broker that stays silent is fenced. |
//! | `health-agrees` | `/v1/health` agrees with what the clients experience. |
//! | `shutdown-ends`, `quorum-changes` | These operations end in a bounded time. |
//! | `no-busy-loop`, `no-log-flood`, `no-leak`, `no-growth` | The nodes' use of resources is bounded. |
//! | `no-panic`, `no-unexpected-exit` | A node ends only when a fault gives it a reason. |

pub(crate) mod growth;
pub(crate) mod hygiene;
mod liveness;
mod metadata;
pub(crate) mod placement;
pub(crate) mod replicas;
pub(crate) mod restore;
pub(crate) mod tiering;

use std::time::Duration;

use crate::runtime::{Violation, elapsed};
pub(crate) use liveness::{PROBE_TOPIC, Probe, WRITE_LIMIT, check_fenced, check_in_sync};
pub(crate) use metadata::MetadataModel;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Waits until `condition` succeeds.
///
/// # Errors
/// Returns a violation of `check` with the condition's last error once `limit` has passed.
pub(crate) async fn wait_for<T>(
    check: &str,
    limit: Duration,
    condition: impl AsyncFnMut() -> Result<T, String>,
) -> Result<T, Violation> {
    poll_until(check, limit, POLL_INTERVAL, condition).await
}

/// Like [`wait_for`], with `interval` between two attempts.
pub(crate) async fn poll_until<T>(
    check: &str,
    limit: Duration,
    interval: Duration,
    mut condition: impl AsyncFnMut() -> Result<T, String>,
) -> Result<T, Violation> {
    let deadline = elapsed() + limit;
    loop {
        match condition().await {
            Ok(value) => return Ok(value),
            Err(cause) if elapsed() >= deadline => {
                return Err(Violation::new(check, format!("after {limit:?}: {cause}")));
            }
            Err(_) => tokio::time::sleep(interval).await,
        }
    }
}
