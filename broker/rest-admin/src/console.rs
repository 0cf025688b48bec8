//! Serves the web console, whose files in `broker/console` are embedded in the program.
//!
//! The files contain no data of the cluster, so they need no login. The console's scripts call the
//! other routes with the user's credentials.

use std::io::Write as _;
use std::sync::LazyLock;

use axum::Json;
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri, header};
use axum::response::{IntoResponse as _, Redirect, Response};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::json;
use sha2::{Digest as _, Sha256};
use trimaran_api::accepted_media_types;
use trimaran_broker_rest_common::DocumentedRoutes;
use trimaran_broker_rest_common::authentication::CONSOLE_BASE;
use trimaran_broker_rest_common::error::unknown_path;
use trimaran_transport::routing::get;

const ASSETS_BASE: &str = "/console/assets/";

/// The target of redirects from the root. It is relative, as are the page's links, so that the console works
/// under any path prefix of a proxy.
const RELATIVE_BASE: &str = "console/";
/// The most path segments below [`CONSOLE_BASE`] at which the page is served.
const DEPTH_MAX: usize = 16;

const CACHE_AND_REVALIDATE: &str = "no-cache";
const CACHE_FOREVER: &str = "max-age=31536000, immutable";

/// Pairs each file name under `broker/console` with the file's content.
macro_rules! embed {
    ($($name:literal,)*) => {
        &[$(($name, include_str!(concat!("../../console/", $name))),)*]
    };
}

/// The files under [`ASSETS_BASE`].
const SOURCES: &[(&str, &str)] = embed![
    "core/api.js",
    "core/bytes.js",
    "core/diff.js",
    "core/format.js",
    "core/history.js",
    "core/html.js",
    "core/poll.js",
    "core/router.js",
    "core/schemas.js",
    "core/session.js",
    "core/store.js",
    "core/theme.js",
    "core/types.js",
    "icon.svg",
    "main.js",
    "pages/acls.js",
    "pages/backup.js",
    "pages/brokers.js",
    "pages/clients.js",
    "pages/group.js",
    "pages/groups.js",
    "pages/login.js",
    "pages/metadata-log.js",
    "pages/mirror.js",
    "pages/mirrors.js",
    "pages/overview.js",
    "pages/queue-settings.js",
    "pages/queue.js",
    "pages/queues.js",
    "pages/quorum.js",
    "pages/quotas.js",
    "pages/activity.js",
    "pages/deleted-topics.js",
    "records/columns.js",
    "pages/reassignments.js",
    "pages/rebalance.js",
    "pages/reset-offsets.js",
    "pages/subject-dialogs.js",
    "pages/subject.js",
    "pages/subjects.js",
    "pages/topic-dialogs.js",
    "pages/topic.js",
    "pages/topics.js",
    "pages/users.js",
    "records/browser.js",
    "records/detail.js",
    "records/export.js",
    "records/fields.js",
    "records/filters.js",
    "records/produce.js",
    "records/search.js",
    "records/toolbar.js",
    "routes.js",
    "style.css",
    "ui/charts.js",
    "ui/controls.js",
    "ui/dialog.js",
    "ui/explanation.js",
    "ui/icons.js",
    "ui/layout.js",
    "ui/settings.js",
    "ui/shell.js",
    "ui/table.js",
    "ui/toasts.js",
    "vendor/LICENSE-htm.txt",
    "vendor/LICENSE-preact.txt",
    "vendor/htm.js",
    "vendor/preact-hooks.js",
    "vendor/preact.js",
];

const PAGE_TEMPLATE: &str = include_str!("../../console/index.html");
const MODULES_PLACEHOLDER: &str =
    "<!-- The broker replaces this comment with the import map and the module preloads. -->";

/// A directory name under [`ASSETS_BASE`] that changes with any file. Browsers can cache the files
/// under it indefinitely, which saves a request for each of them.
static VERSION: LazyLock<String> = LazyLock::new(|| {
    let hash = (SOURCES.iter()).fold(Sha256::new(), |hash, (_, text)| hash.chain_update(text));
    format!("@{}", URL_SAFE_NO_PAD.encode(&hash.finalize()[..9]))
});

/// Resolves the package names in the scripts' imports, so that the libraries are served unchanged.
fn import_map(assets: &str) -> String {
    let imports = json!({
        "preact": format!("{assets}vendor/preact.js"),
        "preact/hooks": format!("{assets}vendor/preact-hooks.js"),
        "htm": format!("{assets}vendor/htm.js"),
    });
    json!({ "imports": imports }).to_string()
}

/// Allows only the console's own files and the import map. Trusted Types without any policy make
/// the browser reject every attempt to convert a string into markup or code.
fn content_security_policy(import_map: &str) -> String {
    let import_map_hash = STANDARD.encode(Sha256::digest(import_map));
    format!(
        "default-src 'none'; script-src 'self' 'sha256-{import_map_hash}'; style-src 'self'; \
         img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; \
         frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"
    )
}

/// The single page, which the scripts fill according to its URL, for each depth of that URL.
static PAGES: LazyLock<[Asset; DEPTH_MAX]> = LazyLock::new(|| std::array::from_fn(page));

fn page(depth: usize) -> Asset {
    let assets = format!("./{}assets/{}/", "../".repeat(depth), *VERSION);
    // Without the preloads, each level of imports would cost a round trip.
    let preloads: Vec<String> = (SOURCES.iter())
        .filter(|(name, _)| extension(name) == "js")
        .map(|(name, _)| format!(r#"<link rel="modulepreload" href="{assets}{name}">"#))
        .collect();
    let import_map = import_map(&assets);
    let modules = format!(
        "<script type=\"importmap\">{import_map}</script>\n{}",
        preloads.join("\n")
    );
    let page = PAGE_TEMPLATE
        .replace(ASSETS_BASE, &assets)
        .replace(MODULES_PLACEHOLDER, &modules);
    Asset {
        policy: content_security_policy(&import_map),
        ..Asset::new("index.html", page.into())
    }
}

static ASSETS: LazyLock<Vec<Asset>> = LazyLock::new(|| {
    let asset = |&(name, content): &(&'static str, &'static str)| Asset::new(name, content.into());
    SOURCES.iter().map(asset).collect()
});

/// A file that is ready to be served.
#[derive(Debug)]
struct Asset {
    name: &'static str,
    content: Bytes,
    gzipped: Option<Bytes>,
    /// A weak entity tag, because it stands for both encodings.
    etag: String,
    policy: String,
}

impl Asset {
    fn new(name: &'static str, content: Bytes) -> Self {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        let gzipped = encoder.write_all(&content).and_then(|()| encoder.finish());
        let hash = STANDARD.encode(&Sha256::digest(&content)[..12]);
        Self {
            name,
            content,
            gzipped: gzipped.ok().map(Bytes::from),
            policy: content_security_policy(""),
            etag: format!("W/\"{hash}\""),
        }
    }

    fn respond(&self, request: &HeaderMap, cache_control: &str) -> Response {
        let content_type = match extension(self.name) {
            "html" => "text/html; charset=utf-8",
            "js" => "text/javascript; charset=utf-8",
            "css" => "text/css; charset=utf-8",
            "svg" => "image/svg+xml",
            _ => "text/plain; charset=utf-8",
        };
        let headers = [
            (header::CONTENT_TYPE, content_type),
            (header::CONTENT_SECURITY_POLICY, &self.policy),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (header::CACHE_CONTROL, cache_control),
            (header::ETAG, &self.etag),
            (header::VARY, "accept-encoding"),
        ];
        if lists(request, &header::IF_NONE_MATCH, &self.etag) {
            return (StatusCode::NOT_MODIFIED, headers).into_response();
        }
        match &self.gzipped {
            Some(gzipped) if lists(request, &header::ACCEPT_ENCODING, "gzip") => {
                let encoding = [(header::CONTENT_ENCODING, "gzip")];
                (headers, encoding, gzipped.clone()).into_response()
            }
            _ => (headers, self.content.clone()).into_response(),
        }
    }
}

fn extension(name: &str) -> &str {
    name.rsplit_once('.').map_or("", |(_, extension)| extension)
}

/// Returns whether a comma-separated header has exactly this item.
fn lists(headers: &HeaderMap, name: &header::HeaderName, item: &str) -> bool {
    let values = headers.get_all(name).into_iter();
    let lists = values.filter_map(|value| value.to_str().ok());
    lists
        .flat_map(|list| list.split(','))
        .any(|listed| listed.trim() == item)
}

/// Returns the routes of the console, and the root, which leads browsers to it.
pub(super) fn routes() -> DocumentedRoutes {
    DocumentedRoutes::new()
        .route("/", get(root))
        .route("/console", get(add_slash))
        .route(CONSOLE_BASE, get(page_or_asset))
        .route("/console/{*path}", get(page_or_asset))
}

/// Redirects browsers. Programs get an empty object, as from Confluent's REST Proxy.
async fn root(headers: HeaderMap) -> Response {
    let mut response = match is_browser_navigation(&headers) {
        true => Redirect::temporary(RELATIVE_BASE).into_response(),
        false => Json(json!({})).into_response(),
    };
    let vary = HeaderValue::from_static("accept, sec-fetch-mode, upgrade-insecure-requests");
    response.headers_mut().insert(header::VARY, vary);
    response
}

/// `Accept` alone does not identify a browser, because Java's `HttpURLConnection` prefers HTML too.
/// Browsers send `Sec-Fetch-Mode` only over HTTPS and to loopback.
fn is_browser_navigation(headers: &HeaderMap) -> bool {
    let accepted = accepted_media_types(headers).unwrap_or_default();
    let prefers_html = accepted.first().is_some_and(|media| media == "text/html");
    let mode = headers.get("sec-fetch-mode");
    prefers_html
        && (mode.is_some_and(|mode| mode == "navigate")
            || headers.contains_key(header::UPGRADE_INSECURE_REQUESTS))
}

async fn add_slash(uri: Uri) -> Redirect {
    match uri.query() {
        Some(query) => Redirect::permanent(&format!("{RELATIVE_BASE}?{query}")),
        None => Redirect::permanent(RELATIVE_BASE),
    }
}

async fn page_or_asset(request: Request) -> Response {
    match find(request.uri().path()) {
        Some((asset, cache_control)) => asset.respond(request.headers(), cache_control),
        None => unknown_path(request).await.into_response(),
    }
}

/// Returns the file for a path, and its `Cache-Control` header.
fn find(path: &str) -> Option<(&'static Asset, &'static str)> {
    let Some(path) = path.strip_prefix(ASSETS_BASE) else {
        let depth = path.strip_prefix(CONSOLE_BASE)?.matches('/').count();
        return Some((PAGES.get(depth)?, CACHE_AND_REVALIDATE));
    };
    let (name, cache_control) = match path.split_once('/') {
        Some((version, name)) if version == *VERSION => (name, CACHE_FOREVER),
        // During an upgrade, a load balancer may have taken the page from another release.
        Some((version, name)) if version.starts_with('@') => (name, CACHE_AND_REVALIDATE),
        _ => (path, CACHE_AND_REVALIDATE),
    };
    let asset = ASSETS.iter().find(|asset| asset.name == name)?;
    Some((asset, cache_control))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::io::Read as _;
    use std::path::Path;

    use super::*;

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        let header = |&(name, value): &(&'static str, &str)| {
            (
                header::HeaderName::from_static(name),
                value.parse().unwrap(),
            )
        };
        pairs.iter().map(header).collect()
    }

    fn get_page(request: &[(&'static str, &str)]) -> Response {
        PAGES[0].respond(&headers(request), CACHE_AND_REVALIDATE)
    }

    fn file_names(directory: &Path, prefix: &str) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for entry in directory.read_dir().unwrap().map(Result::unwrap) {
            let name = format!("{prefix}{}", entry.file_name().to_string_lossy());
            if entry.path().is_dir() {
                names.extend(file_names(&entry.path(), &format!("{name}/")));
            } else {
                names.insert(name);
            }
        }
        names
    }

    #[test]
    fn every_file_of_the_console_is_embedded() {
        let directory = Path::new("../console");
        let embedded = ASSETS.iter().chain([&PAGES[0]]);
        let embedded: BTreeSet<String> = embedded.map(|asset| asset.name.to_owned()).collect();
        assert_eq!(file_names(directory, ""), embedded);
    }

    #[tokio::test]
    async fn page_is_compressed_on_request_and_revalidated_by_its_tag() {
        let plain = get_page(&[("accept-encoding", "br, gzip;q=0")]);
        assert!(!plain.headers().contains_key(header::CONTENT_ENCODING));

        let compressed = get_page(&[("accept-encoding", "br, gzip")]);
        assert_eq!(compressed.headers()[header::CONTENT_ENCODING], "gzip");
        let body = axum::body::to_bytes(compressed.into_body(), usize::MAX).await;
        let mut page = String::new();
        let mut decoder = flate2::read::GzDecoder::new(&body.as_ref().unwrap()[..]);
        decoder.read_to_string(&mut page).unwrap();
        assert!(
            page.contains(&import_map(&format!("./assets/{}/", *VERSION))),
            "{page}"
        );

        let etag = plain.headers()[header::ETAG].to_str().unwrap();
        let status = |etag| get_page(&[("if-none-match", etag)]).status();
        assert_eq!(status(etag), StatusCode::NOT_MODIFIED);
        assert_eq!(status("W/\"other\""), StatusCode::OK);
    }

    #[test]
    fn only_files_of_the_current_version_are_cached_forever() {
        let found = |path: &str| find(path).map(|(asset, caching)| (asset.name, caching));
        let name = "core/api.js";
        assert_eq!(
            found(&format!("{ASSETS_BASE}{}/{name}", *VERSION)),
            Some((name, CACHE_FOREVER))
        );
        for (path, expected) in [
            ("/console/assets/@other/core/api.js", Some(name)),
            ("/console/assets/core/api.js", Some(name)),
            ("/console/topics/main.js", Some("index.html")),
            ("/console/assets/../Cargo.toml", None),
        ] {
            let expected = expected.map(|name| (name, CACHE_AND_REVALIDATE));
            assert_eq!(found(path), expected, "{path}");
        }
    }

    #[test]
    fn only_browsers_are_sent_to_the_console() {
        let browser = ("accept", "text/html,application/xml;q=0.9,*/*;q=0.8");
        let java = ("accept", "text/html, image/gif, image/jpeg, */*; q=0.2");
        for (request, expected) in [
            (&[browser, ("sec-fetch-mode", "navigate")][..], true),
            (&[browser, ("upgrade-insecure-requests", "1")], true),
            (&[("accept", "*/*"), ("sec-fetch-mode", "cors")], false),
            (&[java], false),
            (&[], false),
        ] {
            let is_browser = is_browser_navigation(&headers(request));
            assert_eq!(is_browser, expected, "{request:?}");
        }
    }
}
