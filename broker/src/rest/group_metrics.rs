//! TRANSITION: remove when the metrics page calls `Ops::group_metrics` itself.

use crate::ops::Ops;
use crate::ops::groups::GroupMetrics;

/// Collects the current metrics of the groups.
pub(super) async fn collect(ops: &Ops) -> GroupMetrics {
    ops.group_metrics().await
}
