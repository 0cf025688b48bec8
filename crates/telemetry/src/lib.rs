//! Client telemetry (KIP-714): clients push their own metrics to a broker.
//!
//! - [`settings`] validates the settings of a subscription, which selects clients and metrics.
//! - [`Subscriptions`] combines those that match a client into its [`PushPlan`].
//! - [`Report`] is a decoded push, with the latency and the errors that the tools show.
//! - [`Instances`] admits the requests of each client instance, and keeps its latest report.
//!
//! The crate is pure: it uses no clock, disk, socket or randomness.

mod instances;
mod otlp;
mod report;
pub mod settings;
mod software;
mod subscriptions;
mod summary;

pub use instances::{InstanceKey, InstanceLimits, Instances, Push, Rejection, ReportedInstance};
pub use report::{InvalidReport, Report};
pub use software::ClientSoftware;
pub use subscriptions::{ClientIdentity, PushPlan, Subscriptions};
