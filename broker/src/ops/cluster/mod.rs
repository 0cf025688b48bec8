//! Operations on the cluster: its members, features, elections, reassignments, log directories and
//! the controllers' views.

mod controllers;
mod elections;
mod features;
mod log_dirs;
mod membership;
mod permissions;
mod reassignments;
mod replica_sizes;
mod requested_partition;
mod views;

pub(crate) use elections::ElectionRequest;
pub(crate) use features::FeatureUpdate;
pub(crate) use log_dirs::{LogDirStatus, ReplicaUsage};
pub(crate) use membership::{ObserverStatus, QuorumDescription};
pub(crate) use reassignments::{ReassignmentStatus, RequestedReassignment, parse_broker_ids};
pub(crate) use requested_partition::RequestedPartition;
pub(crate) use views::{ControllerView, ViewBody, ViewEncoding, ViewRequest};
