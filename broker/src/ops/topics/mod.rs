//! Operations on topics and their partitions: look up, describe, create, grow and delete.
