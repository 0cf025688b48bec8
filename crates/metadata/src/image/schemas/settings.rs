//! The levels, options and modes of subjects and contexts, and how they are inherited.

use imbl::OrdMap;
use serde::Serialize;
use trimaran_types::schemas::{
    CompatibilityLevel, ContextName, GLOBAL_SCOPE, RegistryMode, RegistryOptions, SubjectName,
};

use super::SchemasImage;

/// A setting with a value for the default context, and values for subjects and other contexts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub(super) struct Setting<T: Clone> {
    pub(super) global: Option<T>,
    pub(super) subjects: OrdMap<SubjectName, T>,
}

impl<T: Clone> Setting<T> {
    pub(super) fn get(&self, subject: Option<&str>) -> Option<&T> {
        subject.map_or(self.global.as_ref(), |it| self.subjects.get(it))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.global.is_none() && self.subjects.is_empty()
    }
}

/// Returns the value of the subject, or else of its context, or else of all contexts.
fn inherited<T: Default>(subject: Option<&str>, get: impl Fn(Option<&str>) -> Option<T>) -> T {
    let context = subject.and_then(|it| ContextName::split(it).0.scope());
    let scopes = [
        subject,
        context.as_ref().map(SubjectName::as_str),
        Some(GLOBAL_SCOPE),
    ];
    scopes.into_iter().find_map(get).unwrap_or_default()
}

/// A subject of `None` selects the default context.
impl SchemasImage {
    /// Returns the level that was set for a subject.
    pub fn level(&self, subject: Option<&str>) -> Option<CompatibilityLevel> {
        self.levels.get(subject).copied()
    }

    /// Returns the mode that was set for a subject.
    pub fn mode(&self, subject: Option<&str>) -> Option<RegistryMode> {
        self.modes.get(subject).copied()
    }

    /// Returns the options that were set for a subject, or `None` if it has neither options nor a level.
    pub fn options(&self, subject: Option<&str>) -> Option<RegistryOptions> {
        let options = self.options.get(subject).cloned();
        options.or_else(|| self.level(subject).map(|_| RegistryOptions::default()))
    }

    /// Returns the level that applies to a subject.
    pub fn effective_level(&self, subject: Option<&str>) -> CompatibilityLevel {
        inherited(subject, |it| self.level(it))
    }

    /// Returns the options that apply to a subject. As in Confluent's registry, a subject with any
    /// configuration of its own inherits none.
    pub fn effective_options(&self, subject: Option<&str>) -> RegistryOptions {
        inherited(subject, |it| self.options(it))
    }

    /// Returns the mode that applies to a subject. `READONLY_OVERRIDE` of its context, of the default
    /// context or of all contexts takes precedence.
    pub fn effective_mode(&self, subject: Option<&str>) -> RegistryMode {
        let forced = |scope: Option<&str>| {
            self.mode(scope)
                .filter(|it| *it == RegistryMode::ReadOnlyOverride)
        };
        match inherited(subject, |it| forced(it).or(forced(None))) {
            RegistryMode::ReadOnlyOverride => RegistryMode::ReadOnlyOverride,
            _ => inherited(subject, |it| self.mode(it)),
        }
    }

    /// Iterates over the subjects and contexts that have a mode of their own.
    pub fn subjects_with_mode(&self) -> impl Iterator<Item = &SubjectName> {
        self.modes.subjects.keys()
    }

    /// Returns the subject for which `subject` is an alias, or else `subject`.
    pub fn resolve_alias(&self, subject: SubjectName) -> SubjectName {
        let alias = self
            .options
            .subjects
            .get(&subject)
            .and_then(|it| it.alias.as_ref());
        alias
            .map(|it| it.within(&subject.context()))
            .unwrap_or(subject)
    }

    /// Iterates over the aliases, each with the subject that it stands for.
    pub fn aliases(&self) -> impl Iterator<Item = (&SubjectName, SubjectName)> {
        let options = self.options.subjects.iter();
        options.filter_map(|(name, it)| Some((name, it.alias.as_ref()?.within(&name.context()))))
    }
}
