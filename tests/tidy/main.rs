//! Automated checks of project conventions, such as allowed dependencies, size limits and banned
//! words.
//!
//! Each rule is a table or constant at the top of its file. Explain any change to a rule in the
//! commit message.

mod arrows;
mod build_scripts;
mod dependencies;
mod docs;
mod function_lengths;
mod hazards;
mod layers;
mod manifests;
mod planted_bugs;
mod simulation_seams;
mod sources;
mod texts;
mod top_level;
mod workspace;
