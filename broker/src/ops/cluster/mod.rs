//! Operations on the cluster: brokers, the quorum, features, elections and reassignments.

pub(crate) mod controllers;
