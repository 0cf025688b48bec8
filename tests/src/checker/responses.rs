//! P-CORRUPT, P-VALID, P-ACCESS, P-BOUND and P-SECRET: responses that are wrong by themselves.

use super::Check;
use super::report::Report;
use crate::history::{AttemptOutcome, Defect, Event, History, Outcome};

pub(super) fn unreadable_batches(history: &History, report: &mut Report) {
    for batch in &history.unreadable_batches {
        report.add(
            if batch.checksum_mismatch {
                Check::CorruptBatch
            } else {
                Check::InvalidBatch
            },
            format_args!("{}-{}", batch.topic, batch.partition),
            format_args!("the batch at offset {} cannot be decoded", batch.offset),
            &[&batch],
        );
    }
}

pub(super) fn accepted_invalid_requests(history: &History, report: &mut Report) {
    for request in history
        .invalid_requests
        .iter()
        .filter(|it| it.outcome == Outcome::Acked)
    {
        let check = match request.defect {
            Defect::Unauthorized => Check::Unauthorized,
            Defect::OverLimit => Check::LimitIgnored,
            Defect::MalformedBatch => Check::InvalidBatch,
            Defect::ReusedKey => Check::KeyReused,
        };
        report.add(
            check,
            &request.request,
            format_args!("the request was accepted"),
            &[&request],
        );
    }
}

pub(super) fn revealed_secrets(history: &History, report: &mut Report) {
    if history.secrets.is_empty() {
        return;
    }
    for event in history.events() {
        if let Some(message) = error_message(&event)
            && history
                .secrets
                .iter()
                .any(|it| message.contains(it.text.as_str()))
        {
            report.add(
                Check::SecretRevealed,
                "an error message",
                format_args!("the message contains a credential"),
                &[&event],
            );
        }
    }
}

fn error_message(event: &Event) -> Option<&str> {
    let outcome = match event {
        Event::Produce(attempt) => {
            return match &attempt.outcome {
                AttemptOutcome::Acked(_) => None,
                AttemptOutcome::Rejected(why) | AttemptOutcome::Unknown(why) => Some(why.as_str()),
            };
        }
        Event::RejectedPosition(it) => return Some(it.message.as_str()),
        Event::DeleteRecords(it) => &it.outcome,
        Event::OffsetCommit(it) => &it.outcome,
        Event::Acknowledgement(it) => &it.outcome,
        Event::AdminWrite(it) => &it.outcome,
        Event::SchemaRegistration(it) => &it.outcome,
        Event::InvalidRequest(it) => &it.outcome,
        _ => return None,
    };
    match outcome {
        Outcome::Acked => None,
        Outcome::Rejected(why) | Outcome::Unknown(why) => Some(why.as_str()),
    }
}
