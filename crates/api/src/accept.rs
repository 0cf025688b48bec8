//! [`accepted_media_types`]: parses an `Accept` header into media types in order of preference.

use std::cmp::Reverse;

use http::{HeaderMap, header};

/// Returns the media types that the caller accepts, in lower case and without parameters. Returns
/// `None` if the request names none, which means that any type is acceptable.
///
/// The types are ordered by weight, then with exact types before wildcards, then as in the header.
/// Types with weight 0 are omitted.
pub fn accepted_media_types(headers: &HeaderMap) -> Option<Vec<String>> {
    let lists = headers.get_all(header::ACCEPT).iter();
    let mut ranges: Vec<(Reverse<u16>, bool, String)> = lists
        .filter_map(|list| list.to_str().ok())
        .flat_map(|list| list.split(','))
        .filter(|range| !range.trim().is_empty())
        .map(|range| {
            let (essence, parameters) = range.split_once(';').unwrap_or((range, ""));
            let essence = essence.trim().to_ascii_lowercase();
            (Reverse(weight(parameters)), essence.contains('*'), essence)
        })
        .collect();
    if ranges.is_empty() {
        return None;
    }
    ranges.retain(|(Reverse(weight), ..)| *weight > 0);
    ranges.sort_by_key(|(weight, is_wildcard, _)| (*weight, *is_wildcard));
    Some(ranges.into_iter().map(|(.., essence)| essence).collect())
}

/// Returns the `q` parameter in thousandths, or 1000 if it is missing or invalid.
fn weight(parameters: &str) -> u16 {
    let value = parameters.split(';').find_map(|parameter| {
        let (name, value) = parameter.split_once('=')?;
        name.trim().eq_ignore_ascii_case("q").then_some(value)
    });
    let (whole, fraction) =
        match value.map(|value| value.trim().split_once('.').unwrap_or((value.trim(), ""))) {
            Some(("0", fraction)) => (0, fraction),
            _ => return 1_000,
        };
    let digits = fraction.bytes().chain(std::iter::repeat(b'0')).take(3);
    digits.fold(whole, |sum, digit| {
        sum * 10 + u16::from(digit.saturating_sub(b'0').min(9))
    })
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    #[test]
    fn media_types_are_sorted_by_weight_and_weight_zero_is_omitted() {
        for (accept, expected) in [
            ("", None),
            (" , ", None),
            ("a/b", Some(vec!["a/b"])),
            ("*/*, a/b, A/C;v=1", Some(vec!["a/b", "a/c", "*/*"])),
            (
                "a/b;q=0.5, a/c; Q=0.55 ,a/d;q=1.0",
                Some(vec!["a/d", "a/c", "a/b"]),
            ),
            ("a/b;q=0, a/c;q=0.000", Some(vec![])),
            ("a/b;q=soon", Some(vec!["a/b"])),
        ] {
            let headers =
                HeaderMap::from_iter([(header::ACCEPT, HeaderValue::from_static(accept))]);
            let expected = expected.map(|types| types.into_iter().map(str::to_owned).collect());
            assert_eq!(accepted_media_types(&headers), expected, "{accept}");
        }
        assert_eq!(accepted_media_types(&HeaderMap::new()), None);
    }
}
