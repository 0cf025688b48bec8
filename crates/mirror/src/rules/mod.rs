//! The decisions of a mirror. They use no clock, disk or socket.

pub mod batches;
pub mod compare;
pub mod copy;
pub mod ending;
pub mod group_offsets;
pub mod lag;
pub mod selection;
pub mod settings;

#[cfg(test)]
mod copy_test;
#[cfg(test)]
mod test_batches;
