//! The Kerberos identity of a node, and Kafka's `sasl.kerberos.principal.to.local.rules`, which derive
//! a user name from the principal in a ticket.

use std::fmt;
use std::str::FromStr;
use std::sync::LazyLock;

use regex::{Captures, Regex};

use crate::Principal;
use crate::principal_mapping::{compile_java_pattern, expand};
use crate::sasl::quoted;

const DEFAULT_RULE: &str = "DEFAULT";

/// The grammar of every rule other than `DEFAULT`. As in Kafka, a filter cannot contain `)`, and a
/// substitution cannot contain `/`.
static RULE_SYNTAX: LazyLock<Regex> = LazyLock::new(|| {
    let syntax = r"(?x) \A RULE: \[ (?<components>[0-9]+) : (?<format>[^\]]*) \]
        (?: \( (?<filter>[^)]*) \) )?
        (?: s/ (?<pattern>[^/]*) / (?<template>[^/]*) / (?<global>g)? )?
        /? (?<case>[LU])? \z";
    Regex::new(syntax).expect("the syntax is a valid expression")
});

/// How a listener or a node uses Kerberos.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KerberosConfig {
    /// `sasl.kerberos.keytab`: the path of the file with the keys of `principal`.
    pub keytab: String,
    /// `sasl.kerberos.principal`: the node's own name, such as `kafka/host@REALM`.
    pub principal: String,
    /// `sasl.kerberos.principal.to.local.rules`.
    pub rules: KerberosRules,
}

/// A list of rules, of which the first that matches a principal applies.
#[derive(Debug, Clone)]
pub struct KerberosRules {
    text: String,
    rules: Vec<Rule>,
}

#[derive(Debug, Clone)]
enum Rule {
    /// Uses the first component of a principal in the default realm.
    Default,
    Translate(Translation),
}

/// `RULE:[components:format](filter)s/pattern/template/g/L`, where all after the bracket is optional.
#[derive(Debug, Clone)]
struct Translation {
    components: usize,
    /// Each literal text, and the index of the part that follows it. Part 0 is the realm.
    format: Vec<(String, Option<usize>)>,
    /// Anchored at both ends.
    filter: Option<Regex>,
    substitution: Option<(Regex, String)>,
    replaces_all: bool,
    convert_case: Option<fn(&str) -> String>,
}

/// The reason why a list of rules is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RuleError {
    /// This element of the list is not a rule.
    #[error(
        "expected DEFAULT or RULE:[n:format](filter)s/pattern/replacement/, optionally followed by \
         g, /L or /U, at '{0}'"
    )]
    Syntax(String),
    /// The format of this rule refers to a component that its principals do not have.
    #[error("each $ in the format of '{0}' needs a number from 0 to the number of components")]
    Format(String),
    /// A pattern is not a supported regular expression.
    #[error("invalid pattern (look-around and back-references are not supported): {0}")]
    Pattern(String),
}

/// The error for a principal that the rules give no user name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "sasl.kerberos.principal.to.local.rules give no user name to {}: {cause}",
    quoted(.principal)
)]
pub struct UnmappedPrincipal {
    principal: String,
    cause: &'static str,
}

impl KerberosRules {
    /// Returns the user for a principal of the form `name@REALM` or `name/instance@REALM`.
    ///
    /// # Errors
    /// Fails if the principal has another form, if no rule matches, or if the first that matches does not
    /// yield a simple name.
    pub fn user(
        &self,
        principal: &str,
        default_realm: Option<&str>,
    ) -> Result<Principal, UnmappedPrincipal> {
        let unmapped = |cause| UnmappedPrincipal {
            principal: principal.to_owned(),
            cause,
        };
        let parts = split_principal(principal)
            .ok_or_else(|| unmapped("it is not of the form name@REALM or name/instance@REALM"))?;
        let name = self.rules.iter().find_map(|rule| match rule {
            Rule::Default => (default_realm == Some(parts[0])).then(|| parts[1].to_owned()),
            Rule::Translate(translation) => translation.apply(&parts),
        });
        match name {
            None => Err(unmapped(
                "no rule matches, and DEFAULT applies only to the default_realm of krb5.conf",
            )),
            Some(name) if name.is_empty() || name.contains(['/', '@']) => Err(unmapped(
                "the result of the first matching rule is empty, or contains / or @",
            )),
            Some(name) => Ok(Principal::user(&name)),
        }
    }
}

/// Returns the realm, followed by the one or two components. A name with an escaped separator is
/// rejected, because the rules would take it for one with other components.
fn split_principal(principal: &str) -> Option<Vec<&str>> {
    let (name, realm) = principal.split_once('@')?;
    let parts: Vec<_> = [realm].into_iter().chain(name.split('/')).collect();
    let is_simple = parts.len() <= 3 && !realm.contains(['/', '@']) && !principal.contains('\\');
    is_simple.then_some(parts)
}

impl Translation {
    fn parse(rule: &str) -> Result<Self, RuleError> {
        let syntax = || RuleError::Syntax(rule.to_owned());
        let fields = RULE_SYNTAX.captures(rule).ok_or_else(syntax)?;
        let field = |name| fields.name(name).map(|field| field.as_str());
        let compile = |pattern: &str| {
            compile_java_pattern(pattern).map_err(|error| RuleError::Pattern(error.to_string()))
        };
        let components = fields["components"].parse().map_err(|_| syntax())?;
        let format = parse_format(&fields["format"], components);
        let filter = field("filter").map(|filter| compile(&format!(r"\A(?:{filter})\z")));
        let pattern = field("pattern").map(compile).transpose()?;
        Ok(Self {
            components,
            format: format.ok_or_else(|| RuleError::Format(rule.to_owned()))?,
            filter: filter.transpose()?,
            substitution: pattern.zip(field("template").map(str::to_owned)),
            replaces_all: field("global").is_some(),
            convert_case: match field("case") {
                Some("L") => Some(str::to_lowercase),
                Some(_) => Some(str::to_uppercase),
                None => None,
            },
        })
    }

    fn apply(&self, parts: &[&str]) -> Option<String> {
        if parts.len() - 1 != self.components {
            return None;
        }
        let mut name = String::new();
        for (literal, index) in &self.format {
            name.push_str(literal);
            name.extend(index.map(|index| parts[index]));
        }
        if (self.filter.as_ref()).is_some_and(|filter| !filter.is_match(&name)) {
            return None;
        }
        if let Some((pattern, template)) = &self.substitution {
            // A limit of zero replaces every match.
            let limit = usize::from(!self.replaces_all);
            let expand = |groups: &Captures<'_>| expand(template, groups);
            name = pattern.replacen(&name, limit, expand).into_owned();
        }
        Some(match self.convert_case {
            Some(convert) => convert(&name),
            None => name,
        })
    }
}

fn parse_format(mut format: &str, components: usize) -> Option<Vec<(String, Option<usize>)>> {
    let mut pieces = Vec::new();
    while let Some((literal, rest)) = format.split_once('$') {
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        let index = rest[..digits].parse().ok();
        let index = index.filter(|index| *index <= components)?;
        pieces.push((literal.to_owned(), Some(index)));
        format = &rest[digits..];
    }
    pieces.push((format.to_owned(), None));
    Some(pieces)
}

impl Default for KerberosRules {
    fn default() -> Self {
        Self {
            text: DEFAULT_RULE.to_owned(),
            rules: vec![Rule::Default],
        }
    }
}

impl PartialEq for KerberosRules {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for KerberosRules {}

impl fmt::Display for KerberosRules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl FromStr for KerberosRules {
    type Err = RuleError;

    /// Parses rules that are separated by commas. As in Kafka, a rule cannot contain one.
    fn from_str(text: &str) -> Result<Self, RuleError> {
        let rules = text.split(',').map(|rule| match rule.trim() {
            DEFAULT_RULE => Ok(Rule::Default),
            rule => Translation::parse(rule).map(Rule::Translate),
        });
        Ok(Self {
            rules: rules.collect::<Result<_, _>>()?,
            text: text.trim().to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user(rules: &str, principal: &str) -> Result<String, String> {
        let rules: KerberosRules = rules.parse().unwrap();
        let user = rules.user(principal, Some("CORP"));
        (user.map(|user| user.name().to_owned())).map_err(|error| error.to_string())
    }

    #[test]
    fn default_rule_takes_the_first_component_only_in_the_default_realm() {
        assert_eq!(user("DEFAULT", "alice@CORP").unwrap(), "alice");
        assert_eq!(user("DEFAULT", "kafka/host@CORP").unwrap(), "kafka");
        for principal in ["alice@OTHER", "alice@corp"] {
            let error = user("DEFAULT", principal).unwrap_err();
            assert!(error.contains("no rule matches"), "{error}");
        }
        assert!(KerberosRules::default().user("alice@", None).is_err());
    }

    #[test]
    fn first_rule_with_matching_components_and_filter_applies() {
        let rules = "RULE:[1:$1@$0](.*@PARTNER)s/@.*//L, RULE:[2:$2-$1](web.*)/U,\n\
                     RULE:[2:$1](app\\..*)s/app\\.(.*)/$1_svc/, DEFAULT";
        for (principal, name) in [
            ("Bob@PARTNER", "bob"),
            ("Bob@CORP", "Bob"),
            ("shop/web1@OTHER", "WEB1-SHOP"),
            ("app.billing/db@CORP", "billing_svc"),
            ("my-app.billing/db@CORP", "my-app.billing"),
        ] {
            assert_eq!(user(rules, principal).unwrap(), name);
        }
        assert!(user(rules, "bob@PARTNER.EVIL").is_err());
        assert!(user(rules, "bob/admin@PARTNER").is_err());
    }

    #[test]
    fn substitution_replaces_one_match_unless_it_is_global() {
        assert_eq!(user("RULE:[1:$1]s/a/o/", "banana@X").unwrap(), "bonana");
        assert_eq!(user("RULE:[1:$1]s/a/o/g", "banana@X").unwrap(), "bonono");
        assert_eq!(user("RULE:[1:$1]s/a/o/g/U", "banana@X").unwrap(), "BONONO");
    }

    #[test]
    fn name_that_is_not_simple_does_not_fall_through_to_the_next_rule() {
        for rules in ["RULE:[1:$1@$0],DEFAULT", "RULE:[1:$1]s/.*//,DEFAULT"] {
            let error = user(rules, "alice@CORP").unwrap_err();
            assert!(error.contains("first matching rule"), "{error}");
        }
    }

    #[test]
    fn principals_of_other_forms_have_no_user() {
        for principal in ["alice", "a/b/c@CORP", r"a\/admin@CORP", r"a\@CORP@X"] {
            let error = user("RULE:[2:$2],RULE:[3:$1],DEFAULT", principal).unwrap_err();
            assert!(error.contains("not of the form"), "{error}");
        }
    }

    #[test]
    fn invalid_rules_are_rejected() {
        let error = |rules: &str| rules.parse::<KerberosRules>().unwrap_err();
        for rules in [
            "",
            "default",
            "DEFAULT/L",
            "RULE:[:$1]",
            "RULE:[1:$1]/LU",
            "RULE:[1:$1] DEFAULT",
            "RULE:[1:$1](a)s/b/c",
        ] {
            assert!(matches!(error(rules), RuleError::Syntax(_)), "{rules}");
        }
        for rules in ["RULE:[1:$2]", "RULE:[1:$x]"] {
            assert!(matches!(error(rules), RuleError::Format(_)), "{rules}");
        }
        let look_ahead = error("RULE:[1:$1]s/(?=a)/b/");
        assert!(matches!(look_ahead, RuleError::Pattern(_)));
    }
}
