//! Operations that diagnose the cluster: its health, and explanations of topics and partitions.
