//! Client quotas, as Kafka defines them.
//!
//! A [`QuotaSet`] holds the limits by [`QuotaEntity`], and finds the one that applies to a client.
//! A [`Rate`] measures what a client has used, and computes how long the client must wait.

mod limits;
mod rate;

pub use limits::{
    Budget, EntityName, InvalidQuota, NameFilter, QuotaEntity, QuotaFilter, QuotaKind, QuotaSet,
    QuotaValue, QuotaValues,
};
pub use rate::Rate;
