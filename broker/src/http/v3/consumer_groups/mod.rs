//! `/v3/clusters/{cluster}/consumer-groups` and its subresources.

mod describe;
mod groups;
mod lag_calculation;
mod lags;
mod list;
mod members;
mod offsets;

pub(in crate::http) use groups::{delete, group};
pub(in crate::http) use lag_calculation::{
    age_seconds, lag_in_records, leadership, record_timestamp,
};
pub(in crate::http) use lags::{lag, lag_summary, lags};
pub(in crate::http) use list::{groups, list_local_groups};
pub(in crate::http) use members::{assignment, assignments, member, members};
pub(in crate::http) use offsets::{delete_offsets, offsets, set_offsets};
