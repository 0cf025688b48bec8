//! P-SCHEMA: an id names one schema and resolves at once, and versions are compatible and last.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Check;
use super::report::{Operation, Report};
use crate::history::{History, Outcome, SchemaRegistration, SubjectVersions};

pub(super) fn ids(history: &History, report: &mut Report) {
    let mut responses: Vec<(Duration, u32, &str, &dyn Operation)> = Vec::new();
    for it in &history.schema_registrations {
        if let Some(id) = it.id {
            responses.push((it.completed, id, it.schema.as_str(), it as &dyn Operation));
        }
    }
    for it in &history.schema_lookups {
        if let Some(schema) = &it.schema {
            responses.push((it.completed, it.id, schema.as_str(), it as &dyn Operation));
        }
    }
    responses.sort_by_key(|response| response.0);
    let mut earliest = BTreeMap::new();
    for (time, id, schema, operation) in responses {
        let (_, first_schema, first) = *earliest.entry(id).or_insert((time, schema, operation));
        if first_schema != schema {
            report.add(
                Check::SchemaIdReused,
                format_args!("schema {id}"),
                format_args!("the id names both {first_schema} and {schema}"),
                &[first, operation],
            );
        }
    }
    for lookup in history
        .schema_lookups
        .iter()
        .filter(|it| it.schema.is_none())
    {
        if let Some(&(time, schema, first)) = earliest.get(&lookup.id)
            && time < lookup.invoked
        {
            report.add(
                Check::SchemaUnresolved,
                format_args!("schema {}", lookup.id),
                format_args!("the id was not found after it had named {schema}"),
                &[first, &lookup],
            );
        }
    }
}

/// The operations on one subject.
#[derive(Default)]
struct Subject<'a> {
    /// For each schema that may be registered, an attempt, which is acknowledged if any is.
    registrations: BTreeMap<&'a str, &'a SchemaRegistration>,
    listings: Vec<&'a SubjectVersions>,
}

pub(super) fn versions(history: &History, report: &mut Report) {
    let mut subjects: BTreeMap<&str, Subject<'_>> = BTreeMap::new();
    for it in &history.schema_registrations {
        let registrations = &mut subjects
            .entry(it.subject.as_str())
            .or_default()
            .registrations;
        match it.outcome {
            Outcome::Acked => {
                registrations.insert(it.schema.as_str(), it);
            }
            Outcome::Unknown(_) => {
                registrations.entry(it.schema.as_str()).or_insert(it);
            }
            Outcome::Rejected(_) => {}
        }
    }
    for it in &history.subject_versions {
        subjects
            .entry(it.subject.as_str())
            .or_default()
            .listings
            .push(it);
    }
    for subject in subjects.values() {
        let Some(&longest) = subject.listings.iter().max_by_key(|it| it.schemas.len()) else {
            continue;
        };
        illegal_versions(subject, longest, report);
        for &listing in &subject.listings {
            lost_versions(subject, listing, longest, report);
        }
    }
}

fn illegal_versions(subject: &Subject<'_>, listing: &SubjectVersions, report: &mut Report) {
    let mut previous: Option<&String> = None;
    for schema in &listing.schemas {
        match (subject.registrations.get(schema.as_str()), previous) {
            (None, _) => report.add(
                Check::VersionChanged,
                &listing.subject,
                format_args!("{schema} is a version, but was never accepted"),
                &[&listing],
            ),
            (Some(it), Some(previous)) if it.incompatible_with.contains(previous) => report.add(
                Check::IncompatibleVersion,
                &listing.subject,
                format_args!("{schema} follows the incompatible {previous}"),
                &[it, &listing],
            ),
            (Some(_), _) => {}
        }
        previous = Some(schema);
    }
}

fn lost_versions(
    subject: &Subject<'_>,
    listing: &SubjectVersions,
    longest: &SubjectVersions,
    report: &mut Report,
) {
    if !longest.schemas.starts_with(&listing.schemas) {
        report.add(
            Check::VersionChanged,
            &listing.subject,
            format_args!("one version has named two schemas"),
            &[&listing, &longest],
        );
    }
    if !listing.is_final {
        return;
    }
    let listed: BTreeSet<&str> = listing.schemas.iter().map(String::as_str).collect();
    for (&schema, registration) in &subject.registrations {
        if registration.outcome == Outcome::Acked && !listed.contains(schema) {
            report.add(
                Check::VersionChanged,
                &listing.subject,
                format_args!("{schema} was registered, but is not a version"),
                &[registration, &listing],
            );
        }
    }
}
