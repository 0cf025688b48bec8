//! Serves the registry below `/contexts/NAME`, so that a client selects a context by its URL alone.

use axum::extract::Request;
use axum::http::Uri;

/// Moves the context of such a request into its subject.
pub fn resolve_context_path(mut request: Request) -> Request {
    if let Some(uri) = resolved(request.uri()) {
        *request.uri_mut() = uri;
    }
    request
}

/// The path and the query stay escaped.
fn resolved(uri: &Uri) -> Option<Uri> {
    let (context, path) = uri.path().strip_prefix("/contexts/")?.split_once('/')?;
    let with_colons = |text: &str| text.replace("%3A", ":").replace("%3a", ":");
    let context = with_colons(context).replace('&', "%26").replace('+', "%2B");
    let context = context.trim_matches(':');
    let context =
        Some(context.strip_prefix('.').unwrap_or(context)).filter(|name| !name.contains(':'))?;
    let qualify = |subject: &str| match [":.", ":*:", ":%2A:"]
        .iter()
        .any(|prefix| with_colons(subject).starts_with(prefix))
    {
        true => subject.to_owned(),
        false => format!(":.{context}:{subject}"),
    };
    let query = uri.query().unwrap_or_default();
    // The first value of a parameter takes precedence.
    let with_parameter = |name: &str| {
        let value = query.split('&').find_map(|pair| pair.strip_prefix(name));
        format!(
            "/{path}?{name}{}&{query}",
            qualify(value.unwrap_or_default())
        )
    };
    let segments: Vec<&str> = path.split('/').collect();
    let with_subject = |index: usize| {
        let subject = qualify(segments.get(index).unwrap_or(&""));
        let parts = [
            &segments[..index],
            &[&subject],
            segments.get(index + 1..).unwrap_or_default(),
        ];
        format!("/{}?{query}", parts.concat().join("/"))
    };
    let target = match segments[..] {
        ["subjects" | "schemas"] => with_parameter("subjectPrefix="),
        ["schemas", "ids", ..] => with_parameter("subject="),
        ["subjects" | "config" | "mode", ..] => with_subject(1),
        ["compatibility", "subjects", ..] => with_subject(2),
        ["schemas" | "contexts", ..] | ["v1", "metadata", "id"] => format!("/{path}?{query}"),
        _ => return None,
    };
    target.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn context_moves_into_the_subject_of_registry_routes_only() {
        let resolve =
            |rest: &str| Some(resolved(&format!("/contexts/{rest}").parse().unwrap())?.to_string());
        for (path, expected) in [
            (
                ".a/subjects/x%2Fy/versions?normalize=true",
                "/subjects/:.a:x%2Fy/versions?normalize=true",
            ),
            (":.a:/config", "/config/:.a:?"),
            ("a/subjects/%3A.b%3Ax", "/subjects/%3A.b%3Ax?"),
            (
                "a&b/schemas/ids/1?subject=x",
                "/schemas/ids/1?subject=:.a%26b:x&subject=x",
            ),
        ] {
            assert_eq!(resolve(path).unwrap(), expected);
        }
        assert_eq!(resolve(".a/topics"), None);
    }
}
