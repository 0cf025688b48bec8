//! The tests that run the real programs. They are one executable, so that they are linked once and
//! share one budget of processes.

mod access;
mod contract;
mod limits;
mod scenarios;
mod scripts;
mod server;
