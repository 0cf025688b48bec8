//! [`AttachedSubject`]: a subject that a crate above this one implements.

use std::any::Any;
use std::fmt::Debug;

use prometheus_client::registry::Registry;
use trimaran_api::problems::Problem;

/// A subject that the broker adds when it starts. `status` includes its problems and metrics, and the
/// front ends find it by its type.
pub trait AttachedSubject: Any + Debug + Send + Sync {
    /// Returns the subject's current problems on this broker.
    fn problems(&self) -> Vec<Problem>;

    /// Adds the subject's current metrics to `registry`.
    fn register_metrics(&self, registry: &mut Registry);
}
