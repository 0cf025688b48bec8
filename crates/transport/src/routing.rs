//! Replacements for axum's `get`, `post` and related functions that compile much faster.
//!
//! axum wraps each handler in about a dozen generic services. The compiler generates them for every
//! handler, and proves again for each that the handler's future and the router's state are `Send`. These
//! functions give all handlers one type first, which costs one indirect call for each request.

use std::sync::Arc;

use axum::extract::Request;
use axum::handler::Handler;
use axum::response::Response;
use axum::routing::{MethodFilter, MethodRouter};
use futures_util::future::BoxFuture;

type ResponseFuture = BoxFuture<'static, Response>;

/// A handler of any type.
#[derive(Clone)]
struct ErasedHandler<S>(Arc<dyn Fn(Request, S) -> ResponseFuture + Send + Sync>);

impl<S: Clone + 'static> Handler<(), S> for ErasedHandler<S> {
    type Future = ResponseFuture;

    fn call(self, request: Request, state: S) -> ResponseFuture {
        (self.0)(request, state)
    }
}

macro_rules! methods {
    ($($first:ident, $further:ident = $filter:ident;)*) => {
        $(
            #[doc = concat!("Routes `", stringify!($filter), "` requests to `handler`.")]
            pub fn $first<H, T, S>(handler: H) -> MethodRouter<S>
            where
                H: Handler<T, S, Future = ResponseFuture>,
                S: Clone + Send + Sync + 'static,
            {
                add(MethodRouter::new(), MethodFilter::$filter, erase(handler))
            }
        )*

        /// Adds the handlers of further methods to a route.
        pub trait FurtherMethods<S> {
            $(
                #[doc = concat!("Also routes `", stringify!($filter), "` requests to `handler`.")]
                fn $further<H: Handler<T, S, Future = ResponseFuture>, T>(self, handler: H) -> Self;
            )*
        }

        impl<S: Clone + Send + Sync + 'static> FurtherMethods<S> for MethodRouter<S> {
            $(
                fn $further<H: Handler<T, S, Future = ResponseFuture>, T>(self, handler: H) -> Self {
                    add(self, MethodFilter::$filter, erase(handler))
                }
            )*
        }
    };
}

methods! {
    get, or_get = GET;
    post, or_post = POST;
    put, or_put = PUT;
    patch, or_patch = PATCH;
    delete, or_delete = DELETE;
    options, or_options = OPTIONS;
}

fn erase<H: Handler<T, S, Future = ResponseFuture>, T, S>(handler: H) -> ErasedHandler<S> {
    ErasedHandler(Arc::new(move |request, state| {
        handler.clone().call(request, state)
    }))
}

fn add<S: Clone + Send + Sync + 'static>(
    route: MethodRouter<S>,
    method: MethodFilter,
    handler: ErasedHandler<S>,
) -> MethodRouter<S> {
    route.on(method, handler)
}
