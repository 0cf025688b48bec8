//! [`PrincipalMapping`]: derives a principal from the subject of a client certificate, by Kafka's
//! `ssl.principal.mapping.rules`.
//!
//! Kafka skips a rule that it cannot parse. Here such a rule is an error, because the next rule
//! would silently give clients other names.

use std::fmt;
use std::str::FromStr;

use regex::{Captures, Regex};

use crate::Principal;

const DEFAULT_RULE: &str = "DEFAULT";

/// A list of rules, of which the first that matches a whole subject applies.
#[derive(Debug, Clone)]
pub struct PrincipalMapping {
    text: String,
    rules: Vec<Rule>,
}

#[derive(Debug, Clone)]
enum Rule {
    /// Uses the whole subject as the name.
    Default,
    Replace(Replacement),
}

/// `RULE:pattern/template/`, optionally followed by `L` or `U`.
#[derive(Debug, Clone)]
struct Replacement {
    /// The pattern, anchored at both ends.
    whole: Regex,
    pattern: Regex,
    template: String,
    convert_case: Option<fn(&str) -> String>,
}

/// The reason why a list of rules is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MappingError {
    /// The text from this position on is not a rule.
    #[error(
        "expected DEFAULT or RULE:pattern/replacement/, optionally followed by L or U, at '{0}'"
    )]
    Syntax(String),
    /// A pattern is not a supported regular expression.
    #[error("invalid pattern (look-around and back-references are not supported): {0}")]
    Pattern(String),
}

impl PrincipalMapping {
    /// Returns the principal for a subject in the form of RFC 2253, or `None` if no rule matches or
    /// the resulting name is empty.
    pub fn principal(&self, subject: &str) -> Option<Principal> {
        let name = self.rules.iter().find_map(|rule| match rule {
            Rule::Default => Some(subject.to_owned()),
            Rule::Replace(replacement) => replacement.apply(subject),
        })?;
        (!name.is_empty()).then(|| Principal::user(&name))
    }
}

impl Default for PrincipalMapping {
    fn default() -> Self {
        Self {
            text: DEFAULT_RULE.to_owned(),
            rules: vec![Rule::Default],
        }
    }
}

impl PartialEq for PrincipalMapping {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for PrincipalMapping {}

impl fmt::Display for PrincipalMapping {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl FromStr for PrincipalMapping {
    type Err = MappingError;

    /// Parses rules that are separated by commas. Commas within a rule need no escape.
    fn from_str(text: &str) -> Result<Self, MappingError> {
        let is_separator = |letter: char| letter == ',' || letter.is_whitespace();
        let mut rest = text.trim_start_matches(is_separator);
        let mut rules = Vec::new();
        while rules.is_empty() || !rest.is_empty() {
            let (rule, after) = parse_rule(rest)?;
            let after = after.trim_start();
            if !after.is_empty() && !after.starts_with(',') {
                return Err(MappingError::Syntax(rest.to_owned()));
            }
            rules.push(rule);
            rest = after.trim_start_matches(is_separator);
        }
        let text = text.trim().to_owned();
        Ok(Self { text, rules })
    }
}

/// Parses the rule at the start of `text`, and returns it with the remaining text.
fn parse_rule(text: &str) -> Result<(Rule, &str), MappingError> {
    if let Some(rest) = text.strip_prefix(DEFAULT_RULE) {
        return Ok((Rule::Default, rest));
    }
    let syntax = || MappingError::Syntax(text.to_owned());
    let rest = text.strip_prefix("RULE:").ok_or_else(syntax)?;
    let (pattern, rest) = split_at_slash(rest).ok_or_else(syntax)?;
    let (template, rest) = split_at_slash(rest).ok_or_else(syntax)?;
    let convert_case: Option<fn(&str) -> String> = match rest.chars().next() {
        Some('L') => Some(str::to_lowercase),
        Some('U') => Some(str::to_uppercase),
        _ => None,
    };
    let compile = |pattern: &str| {
        compile_java_pattern(pattern).map_err(|error| MappingError::Pattern(error.to_string()))
    };
    let replacement = Replacement {
        pattern: compile(pattern)?,
        whole: compile(&format!(r"\A(?:{pattern})\z"))?,
        template: template.to_owned(),
        convert_case,
    };
    let flag_bytes = usize::from(convert_case.is_some());
    Ok((Rule::Replace(replacement), &rest[flag_bytes..]))
}

/// Splits `text` at its first slash that no backslash escapes.
fn split_at_slash(text: &str) -> Option<(&str, &str)> {
    let mut letters = text.char_indices();
    loop {
        match letters.next()? {
            (index, '/') => return Some((&text[..index], &text[index + 1..])),
            (_, '\\') => {
                letters.next();
            }
            _ => {}
        }
    }
}

impl Replacement {
    fn apply(&self, subject: &str) -> Option<String> {
        if !self.whole.is_match(subject) {
            return None;
        }
        // Kafka replaces every match of the unanchored pattern. With a lazy pattern the result
        // differs from that of the whole match, and existing ACLs name Kafka's result.
        let expand = |groups: &Captures<'_>| expand(&self.template, groups);
        let name = self.pattern.replace_all(subject, expand);
        Some(match self.convert_case {
            Some(convert) => convert(&name),
            None => name.into_owned(),
        })
    }
}

/// Expands a template in Java's syntax: `$1` and `${name}` insert a group, and a backslash escapes
/// the next character. As in Kafka, a reference to a group that does not exist stays literal.
pub(crate) fn expand(template: &str, groups: &Captures<'_>) -> String {
    let mut name = String::new();
    let mut letters = template.chars();
    while let Some(letter) = letters.next() {
        match letter {
            '\\' => name.extend(letters.next()),
            '$' => match split_reference(letters.as_str(), groups) {
                Some((group, rest)) => {
                    name.push_str(group);
                    letters = rest.chars();
                }
                None => name.push('$'),
            },
            letter => name.push(letter),
        }
    }
    name
}

/// Returns the text of the group that the start of `text` refers to, and the remaining text. A
/// number extends over as many digits as still name a group.
fn split_reference<'a, 'h>(text: &'a str, groups: &Captures<'h>) -> Option<(&'h str, &'a str)> {
    let text_of = |group: Option<regex::Match<'h>>| group.map_or("", |group| group.as_str());
    if let Some(named) = text.strip_prefix('{') {
        let (name, rest) = named.split_once('}')?;
        return Some((text_of(groups.name(name)), rest));
    }
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    (1..=digits).rev().find_map(|length| {
        let index: usize = text[..length].parse().ok()?;
        (index < groups.len()).then(|| (text_of(groups.get(index)), &text[length..]))
    })
}

/// Compiles a pattern in which, as in Java, the text between `\Q` and `\E` is literal.
pub(crate) fn compile_java_pattern(pattern: &str) -> Result<Regex, regex::Error> {
    let (mut converted, mut rest) = (String::new(), pattern);
    while let Some((before, escaped)) = rest.split_once('\\') {
        converted.push_str(before);
        if let Some(quoted) = escaped.strip_prefix('Q') {
            let (literal, after) = quoted.split_once("\\E").unwrap_or((quoted, ""));
            converted.push_str(&regex::escape(literal));
            rest = after;
        } else {
            let mut characters = escaped.chars();
            converted.push('\\');
            converted.extend(characters.next());
            rest = characters.as_str();
        }
    }
    Regex::new(&(converted + rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_maps(rules: &str, subject: &str, name: Option<&str>) {
        let mapping: PrincipalMapping = rules.parse().unwrap();
        let expected = name.map(Principal::user);
        assert_eq!(mapping.principal(subject), expected, "{rules}: {subject}");
    }

    #[test]
    fn first_rule_that_matches_the_whole_subject_applies() {
        let rules = "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L, \n\
                     RULE:CN=(.*?),OU=(.*?),O=Corp/$1@$2/U,DEFAULT";
        assert_maps(rules, "CN=Duke,OU=ServiceUsers,O=Corp", Some("duke"));
        assert_maps(rules, "CN=duke,OU=sme,O=Corp", Some("DUKE@SME"));
        let longer = "CN=duke,OU=sme,O=Corp,C=US";
        assert_maps(rules, longer, Some(longer));
    }

    #[test]
    fn quoted_text_in_a_pattern_is_literal() {
        let pattern = compile_java_pattern(r"^\w+\\Q@\QA.B\E$").unwrap();
        assert!(pattern.is_match(r"bob\Q@A.B"));
        assert!(!pattern.is_match(r"bob\Q@AxB"));
    }

    #[test]
    fn default_keeps_the_subject() {
        let mapping = PrincipalMapping::default();
        assert_eq!(" DEFAULT ".parse(), Ok(mapping.clone()));
        assert_eq!(mapping.principal("CN=a"), Some(Principal::user("CN=a")));
    }

    #[test]
    fn unmatched_subject_and_empty_name_have_no_principal() {
        assert_maps("RULE:CN=a|CN=b/x/", "CN=a,O=evil", None);
        assert_maps("RULE:^CN=(.*)$/$1/,DEFAULT", "CN=", None);
        assert_maps("DEFAULT", "", None);
    }

    #[test]
    fn replacement_has_the_syntax_of_java() {
        for (rule, subject, name) in [
            (r"RULE:^CN=(.*)$/$1_x/", "CN=a", "a_x"),
            (r"RULE:^CN=(.*)$/$12/", "CN=a", "a2"),
            (r"RULE:^CN=(.*)$/$1$2\$1/", "CN=a", "a$2$1"),
            (r"RULE:^CN=(?<cn>.*)$/${cn}/", "CN=a", "a"),
            (r"RULE:^CN=(a)(b)?$/$1$2/", "CN=a", "a"),
            (r"RULE:^CN=(.*)\/(.*)$/$2\/$1/", "CN=a/b", "b/a"),
            (r"RULE:CN=(.*?)/$1/", "CN=a,O=b", "a,O=b"),
        ] {
            assert_maps(rule, subject, Some(name));
        }
    }

    #[test]
    fn invalid_rules_are_rejected() {
        for rules in [
            "",
            "default",
            "DEFAULT/L",
            "RULE:^CN=(.*)$/$1",
            "RULE:^CN=(.*)$/$1/LU",
            "RULE:^CN=(.*)$/$1/ DEFAULT",
        ] {
            let parsed = rules.parse::<PrincipalMapping>();
            assert!(matches!(parsed, Err(MappingError::Syntax(_))), "{rules}");
        }
        for rules in ["RULE:(?=a)/b/", "RULE:a)(b/c/"] {
            let parsed = rules.parse::<PrincipalMapping>();
            assert!(matches!(parsed, Err(MappingError::Pattern(_))), "{rules}");
        }
    }
}
