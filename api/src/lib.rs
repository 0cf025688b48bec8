//! What crosses HTTP: paths, messages and errors, for clients and between nodes.
//!
//! Three listeners, three modules: [`rest`] is what users call on a broker, [`replica`] what brokers
//! call on each other, [`controller`] what brokers and operators call on a controller. The messages
//! decide nothing; whoever receives them validates. With the feature `client` there is a client for
//! the calls that nodes and tools make.

mod accept;
pub mod body;
#[cfg(feature = "client")]
pub mod client;
pub mod controller;
mod error;
mod exposition;
pub mod headers;
mod json_words;
mod outcome;
pub mod paths;
pub mod problems;
pub mod replica;
pub mod rest;
pub mod time_text;
mod tree;

pub use accept::accepted;
pub use error::{ApiError, ErrorBody};
pub use exposition::exposition;
pub use json_words::{json_words, query_words};
pub use outcome::{outcome_of, unknown_outcome, with_outcome};
pub use tree::subtree;
