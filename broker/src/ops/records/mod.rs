//! Operations on records: produce, fetch, offset queries and deletion.

pub mod produce;
