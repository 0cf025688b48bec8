//! What is durable: which files a flush must sync, and what the next start may rely on.

pub(crate) mod checkpoint;
mod evict;
pub(crate) mod flush;
pub(crate) mod journalled;
