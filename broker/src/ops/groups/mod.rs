//! Operations on consumer groups and their committed offsets.
