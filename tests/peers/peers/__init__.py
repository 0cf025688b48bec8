"""Runs the same loads against Trimaran, Apache Kafka and NATS JetStream, one system at a time."""
