//! Clients that race to register schemas.
//!
//! Every schema is an Avro record with an int or a string field, and an optional field whose name has
//! a number. Under `BACKWARD`, a subject accepts only the type of its first version. A schema's label
//! in the history is its type and its number.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result};
use rand::RngExt as _;
use serde_json::{Value, json};
use trimaran_tests::history::{Outcome, SchemaLookup, SchemaRegistration, SubjectVersions};

use super::client::{CallError, CallResult, Client, outcome, tolerate};

/// The number of consecutive attempts, by any clients, that go to one subject.
const ATTEMPTS_PER_SUBJECT: u32 = 8;
/// The number of schemas of each type that a subject may get. Neighbouring subjects share some.
const VARIANTS: u32 = 4;

/// Registers schemas, and looks up their ids.
pub(super) async fn register(mut client: Client) -> Result<()> {
    while client.pause(10_000).await {
        let registered = tolerate(register_one(&mut client).await);
        let Some(id) = registered.context("registering a schema")?.flatten() else {
            continue;
        };
        client.report_success();
        client.close_http();
        let result = tolerate(look_up(&mut client, id).await);
        result.with_context(|| format!("looking up the schema {id}"))?;
    }
    Ok(())
}

fn subject_name(number: u32) -> String {
    format!("subject-{number}")
}

/// Makes one attempt, and returns the schema's id unless it is incompatible.
async fn register_one(client: &mut Client) -> CallResult<Option<u32>> {
    let attempts = &client.shared.registrations;
    let number = attempts.replace(attempts.get() + 1) / ATTEMPTS_PER_SUBJECT;
    let (kind, other_kind) = if client.one_in(2) {
        ("int", "string")
    } else {
        ("string", "int")
    };
    let variants = 2 * number..2 * number + VARIANTS;
    let variant = client.rng.random_range(variants.clone());
    let schema = json!({ "type": "record", "name": "Event", "fields": [
        { "name": "value", "type": kind },
        { "name": format!("extra{variant}"), "type": "int", "default": 0 },
    ]});
    let (subject, invoked) = (subject_name(number), client.now());
    let (path, body) = (
        format!("/subjects/{subject}/versions"),
        json!({ "schema": schema.to_string() }),
    );
    let result = client.post(&path, &body).await.and_then(|body| {
        let id = body["id"].as_u64().and_then(|id| u32::try_from(id).ok());
        id.ok_or_else(|| CallError::missing("id"))
    });
    let is_incompatible = matches!(&result, Err(CallError::Http(it)) if it.status == 409);
    client.record(SchemaRegistration {
        subject,
        schema: format!("{kind}-extra{variant}"),
        id: result.as_ref().ok().copied(),
        incompatible_with: variants
            .map(|it| format!("{other_kind}-extra{it}"))
            .collect(),
        invoked,
        completed: client.now(),
        outcome: if is_incompatible {
            Outcome::Rejected("incompatible".to_owned())
        } else {
            outcome(&result)
        },
    });
    if is_incompatible {
        return Ok(None);
    }
    result.map(Some)
}

/// Returns the label of the schema in a response.
fn label(entry: &Value) -> CallResult<String> {
    let parse = || {
        let schema: Value = serde_json::from_str(entry["schema"].as_str()?).ok()?;
        let (kind, name) = (&schema["fields"][0]["type"], &schema["fields"][1]["name"]);
        Some(format!("{}-{}", kind.as_str()?, name.as_str()?))
    };
    parse().ok_or_else(|| CallError::Invalid(format!("no client registered {entry}")))
}

async fn look_up(client: &mut Client, id: u32) -> CallResult<()> {
    let invoked = client.now();
    let schema = match client.get(&format!("/schemas/ids/{id}")).await {
        Err(CallError::Http(response)) if response.status == 404 => None,
        result => Some(label(&result?)?),
    };
    client.record(SchemaLookup {
        id,
        schema,
        invoked,
        completed: client.now(),
    });
    Ok(())
}

/// Makes one attempt to record the final versions of all subjects.
pub(super) async fn read_back(client: &mut Client) -> CallResult<()> {
    // A broker confirms a miss with the active controller, so its list is current afterwards.
    match client.get("/subjects/unused/versions").await {
        Err(CallError::Http(response)) if response.status == 404 => {}
        Err(error) => return Err(error),
        Ok(body) => return Err(CallError::Invalid(format!("an unused subject has {body}"))),
    }
    let last = client.shared.registrations.get() / ATTEMPTS_PER_SUBJECT;
    let mut subjects: BTreeMap<String, Vec<String>> = (0..=last)
        .map(|number| (subject_name(number), Vec::new()))
        .collect();
    let (mut ids, mut offset) = (Vec::new(), 0);
    loop {
        let page = client.get(&format!("/schemas?offset={offset}")).await?;
        let page = page
            .as_array()
            .ok_or_else(|| CallError::missing("schemas"))?;
        if page.is_empty() {
            break;
        }
        offset += page.len();
        for entry in page {
            let subject = entry["subject"].as_str().unwrap_or_default().to_owned();
            subjects.entry(subject).or_default().push(label(entry)?);
            ids.extend(entry["id"].as_u64().and_then(|id| u32::try_from(id).ok()));
        }
    }
    for id in ids {
        look_up(client, id).await?;
    }
    for (subject, schemas) in subjects {
        client.record(SubjectVersions {
            subject,
            schemas,
            is_final: true,
        });
    }
    Ok(())
}
