//! Durability: which files a flush must sync, and what recovery may rely on.

pub(crate) mod checkpoint;
mod evict;
pub(crate) mod flush;
pub(crate) mod journalled;
