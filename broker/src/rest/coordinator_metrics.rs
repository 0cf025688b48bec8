//! TRANSITION: remove when the metrics page calls `Ops::transaction_metrics`.

use crate::ops::Ops;
use crate::ops::transactions::CoordinatorMetrics;

pub(super) async fn collect(ops: &Ops) -> CoordinatorMetrics {
    ops.transaction_metrics().await
}
