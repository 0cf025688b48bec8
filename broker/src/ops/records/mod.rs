//! Operations on records: produce, fetch, offset queries and deletion.

pub(crate) mod errors;
pub mod produce;
