//! Automated checks of project conventions, such as allowed dependencies, size limits and banned
//! words.
//!
//! Each rule is a table or constant at the top of its file. Explain any change to a rule in the
//! commit message.

mod build_scripts;
mod crate_order;
mod dependencies;
mod docs;
mod hazards;
mod layers;
mod manifests;
mod planted_bugs;
mod simulation_seams;
mod sources;
mod texts;
mod workspace;
