//! [`AclSet`]: all ACLs, indexed so that a decision reads only those of its resource and principal.

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Serialize, Serializer};

use super::entry::HostPattern;
use super::{Acl, AclFilter, PatternType, Resource, ResourceType, WILDCARD};

/// An ACL with its host parsed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Rule {
    pub(super) acl: Arc<Acl>,
    pub(super) host: HostPattern,
}

/// The rules of one resource pattern, by principal. Each list is sorted and not empty.
pub(super) type PatternRules = OrdMap<String, Vec<Rule>>;

/// The patterns of one resource type and pattern type, by name.
type Patterns = OrdMap<String, PatternRules>;

/// A set of ACLs. Clones share structure. It serialises as a list.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AclSet {
    patterns: OrdMap<(ResourceType, PatternType), Patterns>,
    len: usize,
}

impl AclSet {
    /// Adds an ACL, and returns whether it is new.
    pub fn insert(&mut self, acl: Acl) -> bool {
        let kind = (acl.resource_type, acl.pattern_type);
        let patterns = self.patterns.entry(kind).or_default();
        let principals = patterns.entry(acl.resource_name.clone()).or_default();
        let rules = principals.entry(acl.principal.clone()).or_default();
        let Err(position) = find(rules, &acl) else {
            return false;
        };
        let (host, acl) = (HostPattern::parse(&acl.host), Arc::new(acl));
        rules.insert(position, Rule { acl, host });
        self.len += 1;
        true
    }

    /// Removes an ACL, and returns whether it existed.
    pub fn remove(&mut self, acl: &Acl) -> bool {
        self.try_remove(acl).is_some()
    }

    fn try_remove(&mut self, acl: &Acl) -> Option<()> {
        let kind = (acl.resource_type, acl.pattern_type);
        let patterns = self.patterns.get_mut(&kind)?;
        let principals = patterns.get_mut(&acl.resource_name)?;
        let rules = principals.get_mut(&acl.principal)?;
        rules.remove(find(rules, acl).ok()?);
        self.len -= 1;
        // An empty pattern would count as an ACL for `allow.everyone.if.no.acl.found`.
        if rules.is_empty() {
            principals.remove(&acl.principal);
        }
        if principals.is_empty() {
            patterns.remove(&acl.resource_name);
        }
        if patterns.is_empty() {
            self.patterns.remove(&kind);
        }
        Some(())
    }

    /// Returns whether the set has this ACL.
    pub fn contains(&self, acl: &Acl) -> bool {
        let patterns = self.patterns.get(&(acl.resource_type, acl.pattern_type));
        let principals = patterns.and_then(|patterns| patterns.get(&acl.resource_name));
        let rules = principals.and_then(|principals| principals.get(&acl.principal));
        rules.is_some_and(|rules| find(rules, acl).is_ok())
    }

    /// Returns all ACLs, ordered by resource type, pattern type, resource name and principal.
    pub fn iter(&self) -> impl Iterator<Item = &Acl> {
        let patterns = self.patterns.values().flat_map(OrdMap::values);
        let rules = patterns.flat_map(OrdMap::values).flatten();
        rules.map(|rule| &*rule.acl)
    }

    /// Returns the ACLs that `filter` selects, in the order of [`AclSet::iter`].
    pub fn matching<'a>(&'a self, filter: &'a AclFilter) -> impl Iterator<Item = &'a Acl> {
        self.iter().filter(|acl| filter.matches(acl))
    }

    /// Returns the number of ACLs.
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Returns whether there is no ACL.
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns whether `other` is an unchanged clone, in constant time. Equal sets may yield `false`.
    pub fn is_same(&self, other: &Self) -> bool {
        self.patterns.ptr_eq(&other.patterns)
    }

    /// Returns the patterns of one kind with their rules.
    pub(super) fn patterns(
        &self,
        resource_type: ResourceType,
        pattern_type: PatternType,
    ) -> impl Iterator<Item = (&String, &PatternRules)> {
        let patterns = self.patterns.get(&(resource_type, pattern_type));
        patterns.into_iter().flatten()
    }

    /// Returns the rules of every pattern that covers `resource`, the most specific first.
    pub(super) fn covering(&self, resource: Resource<'_>) -> impl Iterator<Item = &PatternRules> {
        let patterns = |pattern_type| self.patterns.get(&(resource.resource_type, pattern_type));
        let literal = |name| patterns(PatternType::Literal)?.get(name);
        let prefixes = patterns(PatternType::Prefixed).into_iter();
        let prefixes = prefixes.flat_map(move |patterns| prefixes_of(patterns, resource.name));
        let exact = literal(resource.name).into_iter();
        exact.chain(prefixes).chain(literal(WILDCARD))
    }
}

fn find(rules: &[Rule], acl: &Acl) -> Result<usize, usize> {
    rules.binary_search_by(|rule| (*rule.acl).cmp(acl))
}

/// Returns the rules of the patterns that are prefixes of `name`, the longest first.
///
/// Every prefix of a text sorts at or before it. If the nearest such pattern is not a prefix, no
/// prefix is longer than what the two share, so each lookup shortens the text.
fn prefixes_of<'a>(patterns: &'a Patterns, name: &str) -> impl Iterator<Item = &'a PatternRules> {
    let mut rest = name;
    std::iter::from_fn(move || {
        while !rest.is_empty() {
            let (pattern, rules) = patterns.get_prev(rest)?;
            let pairs = pattern.bytes().zip(rest.bytes());
            let shared = pairs.take_while(|(left, right)| left == right).count();
            if shared == pattern.len() {
                rest = &rest[..rest.floor_char_boundary(shared.saturating_sub(1))];
                return Some(rules);
            }
            rest = &rest[..rest.floor_char_boundary(shared)];
        }
        None
    })
}

impl FromIterator<Acl> for AclSet {
    fn from_iter<I: IntoIterator<Item = Acl>>(acls: I) -> Self {
        let mut set = Self::default();
        for acl in acls {
            set.insert(acl);
        }
        set
    }
}

impl Serialize for AclSet {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter())
    }
}
