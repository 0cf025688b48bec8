"""Runs the same loads against Trimaran and Apache Kafka, one system at a time."""
