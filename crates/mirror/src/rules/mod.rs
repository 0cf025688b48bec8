//! The decisions of a mirror. They use no clock, disk or socket.

pub mod batches;
pub mod catalog;
pub mod compare;
pub mod copy;
pub mod ending;
pub mod failover_points;
pub mod fence;
pub mod group_offsets;
pub mod lag;
pub mod live_keys;
pub mod promotion;
pub mod reversal;
pub mod selection;
pub mod settings;
pub mod tombstones;

#[cfg(test)]
mod catalog_test;
#[cfg(test)]
mod copy_test;
#[cfg(test)]
mod test_batches;
