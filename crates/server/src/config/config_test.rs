//! Tests of the way in which Kafka's settings become the configuration of each role.
