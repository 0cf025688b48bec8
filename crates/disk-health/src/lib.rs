//! Times the calls to a disk, and judges disks by comparing them (ADR 0050).
//!
//! On each broker and controller, a [`DiskMonitor`] times one directory and summarises it as a
//! [`DiskStatus`]. The active controller collects those in a [`DiskJudge`], which finds the disks that
//! the cluster should bypass. Only `monitor` reads a clock; the other modules are pure.

mod judge;
mod monitor;
mod status;
mod timings;

pub use judge::{DiskJudge, JudgedDisk};
pub use monitor::{DiskMonitor, MonitorThread, PROBE_CONTENT, PROBE_FILE};
pub use status::{DiskCall, DiskFault, DiskStatus};
