//! Suggests the correct spelling of a key.

/// Returns the one of `known_keys` of which `key` is probably a misspelling.
pub fn nearest_key<'a>(
    known_keys: impl IntoIterator<Item = &'a str>,
    key: &str,
) -> Option<&'a str> {
    let distance_max = (key.len() / 6).max(2);
    let distances = known_keys
        .into_iter()
        .filter(|candidate| candidate.len().abs_diff(key.len()) <= distance_max)
        .map(|candidate| (strsim::damerau_levenshtein(candidate, key), candidate));
    let (_, nearest) = distances
        .filter(|(distance, _)| *distance <= distance_max)
        .min()?;
    Some(nearest)
}
