//! The command-line syntax of versions and references.

use std::fmt;
use std::str::FromStr;

use trimaran_api::rest::schemas::ReferenceData;
use trimaran_types::schemas::SubjectName;

/// A version of a subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum VersionSelector {
    Latest,
    Number(i32),
}

/// A subject and one of its versions, parsed from `SUBJECT[:VERSION]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SubjectVersion {
    pub(crate) subject: SubjectName,
    pub(crate) version: VersionSelector,
}

impl FromStr for VersionSelector {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.parse::<i32>() {
            Ok(number @ 1..) => Ok(Self::Number(number)),
            _ if text.eq_ignore_ascii_case("latest") => Ok(Self::Latest),
            _ => Err("expected a version number from 1, or 'latest'".to_owned()),
        }
    }
}

impl fmt::Display for VersionSelector {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Latest => formatter.write_str("latest"),
            Self::Number(number) => write!(formatter, "{number}"),
        }
    }
}

impl FromStr for SubjectVersion {
    type Err = String;

    /// Treats a colon as part of the subject unless a version follows it.
    fn from_str(text: &str) -> Result<Self, String> {
        let (subject, version) = text
            .rsplit_once(':')
            .and_then(|(subject, version)| Some((subject, version.parse().ok()?)))
            .unwrap_or((text, VersionSelector::Latest));
        let subject = SubjectName::new(subject).map_err(|error| error.to_string())?;
        Ok(Self { subject, version })
    }
}

/// Parses `NAME=SUBJECT[:VERSION]`.
pub(super) fn parse_reference(text: &str) -> Result<ReferenceData, String> {
    let parts = text.split_once('=').filter(|(name, _)| !name.is_empty());
    let (name, target) = parts.ok_or("expected NAME=SUBJECT or NAME=SUBJECT:VERSION")?;
    let target: SubjectVersion = target.parse()?;
    Ok(ReferenceData {
        name: name.to_owned(),
        subject: target.subject.into(),
        version: match target.version {
            VersionSelector::Latest => -1,
            VersionSelector::Number(number) => number,
        },
    })
}

/// Returns the version that a reference selects.
pub(super) const fn referenced_version(reference: &ReferenceData) -> VersionSelector {
    match reference.version {
        -1 => VersionSelector::Latest,
        number => VersionSelector::Number(number),
    }
}

/// Formats a reference as `--reference` accepts it.
pub(super) fn format_reference(reference: &ReferenceData) -> String {
    let version = referenced_version(reference);
    format!("{}={}:{version}", reference.name, reference.subject)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reference_has_an_optional_version_and_may_contain_colons() {
        for (text, subject, version) in [
            ("shop.Money=money", "money", -1),
            ("shop.Money=money:3", "money", 3),
            ("urn:a=urn:money", "urn:money", -1),
            ("a/b.proto=money:2:latest", "money:2", -1),
        ] {
            let reference = parse_reference(text).unwrap();
            assert_eq!(reference.subject, subject);
            assert_eq!(reference.version, version);
            assert_eq!(
                parse_reference(&format_reference(&reference)),
                Ok(reference)
            );
        }
        for text in ["money", "=money", "a=", "a=:1"] {
            assert!(parse_reference(text).is_err(), "{text}");
        }
    }
}
