//! [`SessionIntent`]: the state that the broker requests in its heartbeats.

/// The state that the broker requests in its heartbeats.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SessionIntent {
    /// The broker requests to stay fenced, because its logs are not open yet.
    pub fence: bool,
    /// The broker requests a controlled shutdown.
    pub shutdown: bool,
}

impl SessionIntent {
    /// The broker is starting.
    pub const STARTING: Self = Self {
        fence: true,
        shutdown: false,
    };
    /// The broker is ready to serve.
    pub const SERVING: Self = Self {
        fence: false,
        shutdown: false,
    };
    /// The broker is handing over its leaderships before it stops.
    pub const STOPPING: Self = Self {
        fence: false,
        shutdown: true,
    };
}
