//! Backward compatibility tests for released commands, routes, response fields and settings. Rows
//! may be added, but never changed or removed unless the recorded response was wrong.

mod answers;
mod commands;
mod settings;
mod surface;
