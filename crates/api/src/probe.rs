//! [`Probe`]: the kinds of readiness that `/readyz` reports.

use trimaran_types::ClusterId;

use crate::ApiError;

/// The most characters of an invalid value that an error repeats.
const QUOTED_CHARS_MAX: usize = 64;

/// The readiness check that a request to `/readyz` selects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Probe {
    /// Whether the node can serve requests now. This is the default.
    Serving,
    /// Whether the node has caught up and is in service, so that a rolling update may restart the
    /// next one. The loss of the quorum does not change the result.
    Rollout,
    /// Whether the node can stop now without harm that waiting could prevent.
    Stop,
}

impl Probe {
    /// The name of the query parameter.
    pub const PARAMETER: &'static str = "probe";
    /// The name of the query parameter with the cluster that the caller expects.
    pub const CLUSTER_ID: &'static str = "cluster_id";
    /// The value that selects [`Self::Rollout`].
    pub const ROLLOUT: &'static str = "rollout";
    /// The value that selects [`Self::Stop`].
    pub const STOP: &'static str = "stop";

    /// Returns why a node of the cluster `own` is not ready, if the query parameters name another cluster.
    pub fn cluster_mismatch(
        parameters: &[(String, String)],
        own: Option<ClusterId>,
    ) -> Option<String> {
        let mut expected = parameters
            .iter()
            .filter(|(name, _)| name == Self::CLUSTER_ID);
        let own = own?;
        expected
            .any(|(_, id)| id.parse().ok() != Some(own))
            .then(|| "this node belongs to another cluster than 'cluster_id' names".to_owned())
    }

    /// Reads the probe from the decoded query parameters. Other parameters are ignored.
    ///
    /// # Errors
    /// Returns status 400 for an unknown or empty value, because falling back to the default would
    /// let a rolling update continue too early.
    pub fn from_query(parameters: &[(String, String)]) -> Result<Self, ApiError> {
        let mut probe = Self::Serving;
        for (_, value) in parameters.iter().filter(|it| it.0 == Self::PARAMETER) {
            probe = match value.as_str() {
                Self::ROLLOUT => Self::Rollout,
                Self::STOP => Self::Stop,
                _ => {
                    let value: String = value.chars().take(QUOTED_CHARS_MAX).collect();
                    let message = format!(
                        "invalid value '{value}' for 'probe': use probe=rollout or probe=stop, or omit the parameter"
                    );
                    return Err(ApiError::new(40002, message));
                }
            };
        }
        Ok(probe)
    }
}
