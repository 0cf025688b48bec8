//! `/v3/clusters/{cluster}/consumer-groups` and its subresources.

mod describe;
mod groups;
mod lag_calculation;
mod lags;
mod list;
mod members;
mod offsets;

pub(in crate::rest) use groups::{delete, group};
pub(in crate::rest) use lag_calculation::{
    age_seconds, lag_in_records, leadership, record_timestamp,
};
pub(in crate::rest) use lags::{lag, lag_summary, lags};
pub(in crate::rest) use list::groups;
pub(crate) use list::local_groups;
pub(in crate::rest) use members::{assignment, assignments, member, members};
pub(in crate::rest) use offsets::{delete_offsets, offsets, set_offsets};
