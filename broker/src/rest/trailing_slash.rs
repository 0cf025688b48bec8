//! Treats `/topics/` as `/topics`, because some clients end every path with a slash.

use axum::Router;
use axum::extract::Request;
use axum::http::Uri;
use axum::http::uri::PathAndQuery;
use tower::ServiceExt as _;

/// Makes every route of `router` reachable with a trailing slash.
///
/// A request that matches no route is routed a second time with its trailing slashes removed.
pub(super) fn allow_trailing_slash(router: Router) -> Router {
    let fallback = router.clone().map_request(without_slash);
    router.fallback_service(fallback)
}

fn without_slash(mut request: Request) -> Request {
    let path = request.uri().path();
    if path.len() > 1
        && path.ends_with('/')
        && let Some(uri) = trimmed(request.uri())
    {
        *request.uri_mut() = uri;
    }
    request
}

fn trimmed(uri: &Uri) -> Option<Uri> {
    let path = uri.path().trim_end_matches('/');
    let path = if path.is_empty() { "/" } else { path };
    let path_and_query = match uri.query() {
        Some(query) => format!("{path}?{query}"),
        None => path.to_owned(),
    };
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(PathAndQuery::try_from(path_and_query).ok()?);
    Uri::from_parts(parts).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_trailing_slashes_of_the_path_are_removed() {
        for (input, expected) in [
            ("/topics/", "/topics"),
            ("/topics//?a=b/", "/topics?a=b/"),
            ("//", "/"),
        ] {
            let uri: Uri = input.parse().unwrap();
            assert_eq!(trimmed(&uri).unwrap().to_string(), expected);
        }
    }
}
