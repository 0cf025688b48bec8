//! `trimaran schema compatibility`, `config` and `mode`.

use clap::Args;
use clap::builder::PossibleValuesParser;
use reqwest::Method;
use serde::de::IgnoredAny;
use serde_json::{Map, Value, json};
use trimaran_types::schemas::{CompatibilityLevel, RegistryMode, SubjectName};

use super::registry::{flag, subject_segment};
use super::{Registry, optional};
use crate::failure::Result;
use crate::output::{Printer, printable};

/// Arguments of `trimaran schema compatibility`.
#[derive(Debug, Args)]
pub(crate) struct LevelArguments {
    /// The subject, or :.CONTEXT:. Default: the registry, whose level applies to subjects without their own.
    #[arg(value_parser = SubjectName::new_scope)]
    subject: Option<SubjectName>,
    /// Set the level.
    #[arg(
        long,
        value_name = "LEVEL",
        ignore_case = true,
        value_parser = PossibleValuesParser::new(CompatibilityLevel::ALL.iter().map(|it| it.name()))
    )]
    set: Option<String>,
    /// Remove the level, so that the registry's level or BACKWARD applies.
    #[arg(long, conflicts_with = "set")]
    unset: bool,
}

/// Arguments of `trimaran schema mode`.
#[derive(Debug, Args)]
pub(crate) struct ModeArguments {
    /// The subject, or :.CONTEXT:. Default: the registry, whose mode applies to subjects without their own.
    #[arg(value_parser = SubjectName::new_scope)]
    subject: Option<SubjectName>,
    /// Set the mode.
    #[arg(
        long,
        value_name = "MODE",
        ignore_case = true,
        value_parser = PossibleValuesParser::new(RegistryMode::ALL.iter().map(|it| it.name()))
    )]
    set: Option<String>,
    /// Remove the mode, so that the registry's mode or READWRITE applies.
    #[arg(long, conflicts_with = "set")]
    unset: bool,
    /// Enter the mode IMPORT although there are live versions.
    #[arg(long, requires = "set")]
    force: bool,
}

/// Arguments of `trimaran schema config`.
#[derive(Debug, Args)]
pub(crate) struct ConfigArguments {
    /// The subject, or :.CONTEXT:. Default: the registry.
    #[arg(value_parser = SubjectName::new_scope)]
    subject: Option<SubjectName>,
    /// Set a field, such as normalize=true or alias=SUBJECT. Metadata and rules are JSON. Can be repeated.
    #[arg(long, value_name = "FIELD=VALUE", value_parser = parse_field)]
    set: Vec<(String, Value)>,
    /// Remove a field. Can be repeated.
    #[arg(long, value_name = "FIELD")]
    unset: Vec<String>,
}

fn parse_field(text: &str) -> Result<(String, Value), String> {
    let (name, value) = text.split_once('=').ok_or("expected FIELD=VALUE")?;
    let value = match value.trim_start().starts_with('{') {
        true => serde_json::from_str(value).map_err(|error| error.to_string())?,
        false => value.into(),
    };
    Ok((name.to_owned(), value))
}

/// A setting that the registry has, and that a subject can override.
#[derive(Debug, Clone, Copy)]
pub(super) struct Setting {
    description: &'static str,
    route: &'static str,
    /// The field in the body of a `PUT`, and in the output of the command.
    request_field: &'static str,
    /// The field in the response to a `GET`.
    response_field: &'static str,
}

impl Setting {
    pub(super) const LEVEL: Self = Self {
        description: "compatibility level",
        route: "config",
        request_field: "compatibility",
        response_field: "compatibilityLevel",
    };
    pub(super) const MODE: Self = Self {
        description: "mode",
        route: "mode",
        request_field: "mode",
        response_field: "mode",
    };

    pub(super) fn path(self, subject: Option<&str>) -> Result<String> {
        let segment = subject.map(subject_segment).transpose()?;
        Ok(format!("{}/{}", self.route, segment.unwrap_or_default()))
    }

    /// Returns the registry's value, or a subject's own value if it has one.
    pub(super) async fn get(
        self,
        registry: Registry<'_>,
        subject: Option<&str>,
    ) -> Result<Option<String>> {
        self.read(registry, subject, false).await
    }

    async fn read(
        self,
        registry: Registry<'_>,
        subject: Option<&str>,
        inherit: bool,
    ) -> Result<Option<String>> {
        let (path, query) = (self.path(subject)?, [flag("defaultToGlobal", inherit)]);
        let response: Option<Value> = optional(registry.get(&path, &query).await)?;
        let value = response.as_ref().map(|it| &it[self.response_field]);
        Ok(value.and_then(Value::as_str).map(str::to_owned))
    }

    /// Sets the value, or removes it if `value` is `None`.
    pub(super) async fn set(
        self,
        registry: Registry<'_>,
        subject: Option<&str>,
        value: Option<&str>,
        force: bool,
    ) -> Result {
        let path = self.path(subject)?;
        if value.is_none() {
            // A DELETE would remove the other options too, but earlier releases reject a null.
            let current: Option<Map<String, Value>> = registry.get(&path, &[]).await.ok();
            if self.route == Self::MODE.route || current.is_some_and(|it| it.len() == 1) {
                return registry.remove_setting(&path).await;
            }
        }
        let (query, body) = ([flag("force", force)], json!({ self.request_field: value }));
        let request = registry.send::<_, IgnoredAny>(Method::PUT, &path, &query, Some(&body));
        request.await.map(drop)
    }

    /// Prints the value that applies, and whether a subject inherits it.
    async fn print(
        self,
        registry: Registry<'_>,
        subject: Option<&str>,
        printer: &mut Printer,
    ) -> Result {
        let own = self.get(registry, subject).await?;
        let value = match subject {
            Some(_) => self.read(registry, subject, true).await?,
            None => own.clone(),
        };
        let (is_inherited, value) = (own != value, value.unwrap_or_default());
        let result =
            json!({ "subject": subject, self.request_field: value, "is_inherited": is_inherited });
        printer.result(&result, |_| {
            let owner = subject.map_or("the registry".to_owned(), |it| format!("subject '{it}'"));
            let origin = match is_inherited {
                true => ", which it inherits from the registry",
                false => "",
            };
            format!("{owner} has the {} {value}{origin}", self.description)
        })
    }
}

impl LevelArguments {
    pub(super) async fn run(&self, registry: Registry<'_>, printer: &mut Printer) -> Result {
        let subject = self.subject.as_ref().map(SubjectName::as_str);
        if self.set.is_some() || self.unset {
            let change = Setting::LEVEL.set(registry, subject, self.set.as_deref(), false);
            change.await?;
        }
        Setting::LEVEL.print(registry, subject, printer).await
    }
}

impl ModeArguments {
    pub(super) async fn run(&self, registry: Registry<'_>, printer: &mut Printer) -> Result {
        let subject = self.subject.as_ref().map(SubjectName::as_str);
        if self.set.is_some() || self.unset {
            let change = Setting::MODE.set(registry, subject, self.set.as_deref(), self.force);
            change.await?;
        }
        Setting::MODE.print(registry, subject, printer).await
    }
}

impl ConfigArguments {
    pub(super) async fn run(self, registry: Registry<'_>, printer: &mut Printer) -> Result {
        let path = Setting::LEVEL.path(self.subject.as_ref().map(SubjectName::as_str))?;
        let removed = self.unset.into_iter().map(|it| {
            (
                it.replace("compatibilityLevel", "compatibility"),
                Value::Null,
            )
        });
        let body: Map<String, Value> = removed.chain(self.set).collect();
        if !body.is_empty() {
            registry
                .send::<_, IgnoredAny>(Method::PUT, &path, &[], Some(&body))
                .await?;
        }
        let config: Map<String, Value> = registry
            .get(&path, &[flag("defaultToGlobal", true)])
            .await?;
        printer.result(&config, |config| {
            let lines = config.iter().map(|(name, value)| {
                let value = value
                    .as_str()
                    .map_or_else(|| value.to_string(), str::to_owned);
                printable(&format!("{name:20} {value}"))
            });
            lines.collect::<Vec<_>>().join("\n")
        })
    }
}
