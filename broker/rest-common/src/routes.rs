//! [`DocumentedRoutes`]: a router that records its paths, so that a test can check that every route is
//! documented.

use std::sync::Arc;

use axum::Router;
use axum::routing::MethodRouter;
use trimaran_broker_ops::App;

/// An axum router under construction, and the paths registered with it.
#[derive(Debug, Default)]
pub struct DocumentedRoutes {
    router: Router<Arc<App>>,
    paths: Vec<String>,
}

impl DocumentedRoutes {
    /// Creates an empty set of routes.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds the handlers in `methods` at `path`.
    pub fn route(mut self, path: &str, methods: MethodRouter<Arc<App>>) -> Self {
        self.paths.push(path.to_owned());
        self.router = self.router.route(path, methods);
        self
    }

    /// Adds all routes of `others`.
    pub fn merge(mut self, others: Self) -> Self {
        self.paths.extend(others.paths);
        self.router = self.router.merge(others.router);
        self
    }

    /// Adds all routes of `others` under `prefix`.
    pub fn nest(mut self, prefix: &str, others: Self) -> Self {
        let prefixed = |path: &String| format!("{prefix}{path}");
        self.paths.extend(others.paths.iter().map(prefixed));
        self.router = self.router.nest(prefix, others.router);
        self
    }

    /// Applies a change that adds no paths, such as a fallback or a layer, to the router.
    pub fn map_router(mut self, change: impl FnOnce(Router<Arc<App>>) -> Router<Arc<App>>) -> Self {
        self.router = change(self.router);
        self
    }

    /// Returns the axum router.
    pub fn into_router(self) -> Router<Arc<App>> {
        self.router
    }

    /// Returns the registered paths, in axum's syntax.
    pub fn into_paths(self) -> Vec<String> {
        self.paths
    }
}
