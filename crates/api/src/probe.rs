//! [`Probe`]: the kinds of readiness that `/readyz` reports.

use crate::ApiError;

/// The most characters of an invalid value that an error repeats.
const QUOTED_CHARS_MAX: usize = 64;

/// The readiness check that a request to `/readyz` selects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Probe {
    /// Whether the node can serve requests now. This is the default.
    Serving,
    /// Whether the node has caught up once since its start, so that a rolling update may restart
    /// the next one. Later failures, such as the loss of the quorum, do not change the result.
    Rollout,
}

impl Probe {
    /// The name of the query parameter.
    pub const PARAMETER: &'static str = "probe";
    /// The value that selects [`Self::Rollout`].
    pub const ROLLOUT: &'static str = "rollout";

    /// Reads the probe from the decoded query parameters. Other parameters are ignored.
    ///
    /// # Errors
    /// Returns status 400 for an unknown or empty value, because falling back to the default would
    /// let a rolling update continue too early.
    pub fn from_query(parameters: &[(String, String)]) -> Result<Self, ApiError> {
        let mut probe = Self::Serving;
        for (_, value) in parameters.iter().filter(|it| it.0 == Self::PARAMETER) {
            if value != Self::ROLLOUT {
                let value: String = value.chars().take(QUOTED_CHARS_MAX).collect();
                let message = format!(
                    "invalid value '{value}' for 'probe': use probe=rollout, or omit the parameter"
                );
                return Err(ApiError::new(40002, message));
            }
            probe = Self::Rollout;
        }
        Ok(probe)
    }
}
