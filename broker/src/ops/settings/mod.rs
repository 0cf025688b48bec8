//! Operations on the settings of topics, brokers and the cluster.
