//! Finds the names of topics or groups that can continue a command line.

use std::time::Duration;

use clap::{ArgMatches, CommandFactory as _, FromArgMatches as _};

use crate::arguments::Arguments;
use crate::connection::ConnectionOptions;
use crate::failure::Result;

/// Stands for the word that is being completed.
const PLACEHOLDER: &str = "trimaran-completion-placeholder";
/// The user waits for the result at the prompt.
const TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Topic,
    Group,
}

/// Returns the names that can follow `words`, or none if the cluster does not report them without a prompt.
pub(super) async fn after(words: &[String]) -> Vec<String> {
    let Some((kind, options)) = parse(words) else {
        return Vec::new();
    };
    let names = tokio::time::timeout(TIMEOUT, fetch(kind, &options)).await;
    let mut names = names.ok().and_then(Result::ok).unwrap_or_default();
    names.retain(|name| !name.is_empty() && !name.contains(char::is_control));
    names
}

fn parse(words: &[String]) -> Option<(Kind, ConnectionOptions)> {
    let words = words.iter().map(String::as_str).chain([PLACEHOLDER]);
    let root = Arguments::command()
        .ignore_errors(true)
        .try_get_matches_from(words)
        .ok()?;
    let (mut path, mut matches) = (Vec::new(), &root);
    while let Some((name, child)) = matches.subcommand() {
        path.push(name);
        matches = child;
    }
    let kind = match path.as_slice() {
        ["topic", "create" | "undelete"] => None,
        _ if has_placeholder(matches, &["topic", "topics"]) => Some(Kind::Topic),
        // The group of a queue is not a consumer group.
        ["queue", ..] => None,
        _ => has_placeholder(matches, &["group", "groups"]).then_some(Kind::Group),
    };
    Some((kind?, ConnectionOptions::from_arg_matches(&root).ok()?))
}

fn has_placeholder(matches: &ArgMatches, ids: &[&str]) -> bool {
    let values = ids
        .iter()
        .filter_map(|id| matches.try_get_raw(id).ok().flatten());
    values.flatten().any(|value| value == PLACEHOLDER)
}

async fn fetch(kind: Kind, options: &ConnectionOptions) -> Result<Vec<String>> {
    let Some(connection) = options.connect_without_prompt()? else {
        return Ok(Vec::new());
    };
    match kind {
        Kind::Topic => connection.get("topics", &[]).await,
        Kind::Group => {
            let groups = crate::group::fetch_groups(&connection).await?;
            Ok(groups
                .into_iter()
                .map(|group| group.consumer_group_id)
                .collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn position_of_the_next_word_selects_its_kind() {
        for (line, expected) in [
            ("consume", Some(Kind::Topic)),
            ("--server h:1 topic describe", Some(Kind::Topic)),
            ("consume t --group", Some(Kind::Group)),
            ("group describe", Some(Kind::Group)),
            ("group seek", Some(Kind::Group)),
            ("group seek g --topic", Some(Kind::Topic)),
            ("consume t", None),
            ("consume t --from", None),
            ("topic create", None),
            ("topic", None),
        ] {
            let words: Vec<_> = format!("trimaran {line}")
                .split(' ')
                .map(str::to_owned)
                .collect();
            assert_eq!(parse(&words).map(|(kind, _)| kind), expected, "{line}");
        }
    }
}
