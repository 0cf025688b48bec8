//! REMOVED

pub(super) use super::cluster_changes::plan_rebalance as plan;
