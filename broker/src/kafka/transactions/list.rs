//! `ListTransactions` (66): the transactional ids that this broker coordinates. Tools ask every broker.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use trimaran_coordinator::{Pattern, Transaction, TransactionState, TransactionalId};
use trimaran_types::{KafkaError, ProducerId};

use crate::coordination::CoordinationError;
use crate::kafka::{Answer, Context, Malformed, Reader, Request, Writer, code};
use crate::wall_clock;

/// Which ids are wanted; an empty list takes all.
#[derive(Debug, Clone)]
struct Wanted {
    states: Vec<String>,
    producers: Vec<i64>,
    /// Only transactions that have lasted for so long; below 0 all.
    duration_ms: i64,
    /// What the ids look like.
    pattern: Option<Pattern>,
}

impl Wanted {
    /// What is wanted; a pattern that cannot be read is refused in the answer.
    fn read(body: &mut Reader, version: i16) -> Result<Result<Self, KafkaError>, Malformed> {
        let mut wanted = Self {
            states: body.array(Reader::string)?,
            producers: body.array(Reader::i64)?,
            duration_ms: if version >= 1 { body.i64()? } else { -1 },
            pattern: None,
        };
        let pattern = if version >= 2 {
            body.nullable_string()?
        } else {
            None
        };
        let pattern = pattern.filter(|text| !text.is_empty());
        Ok(match pattern.map(|text| Pattern::new(&text)).transpose() {
            Ok(pattern) => {
                wanted.pattern = pattern;
                Ok(wanted)
            }
            Err(_) => Err(KafkaError::InvalidRegularExpression),
        })
    }

    fn includes(&self, id: &TransactionalId, transaction: &Transaction) -> bool {
        let state = transaction.state.as_str();
        // As in Kafka, the filter ignores the state, and an id without a transaction has the start time -1.
        let started_at = transaction.started_at.map_or(-1, |at| at.0);
        (self.states.is_empty() || self.states.iter().any(|it| it == state))
            && (self.producers.is_empty() || self.producers.contains(&transaction.producer.0))
            && (self.duration_ms < 0 || wall_clock::now().0 - started_at > self.duration_ms)
            && (self.pattern.as_ref()).is_none_or(|pattern| pattern.matches(id.as_str()))
    }
}

type Found = (TransactionalId, ProducerId, TransactionState);

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let wanted = request.read(Wanted::read)?;
    let found = match &wanted {
        Ok(wanted) => all(context, wanted).await,
        Err(error) => Err(*error),
    };
    let is_state = |name: &&String| TransactionState::ALL.iter().any(|it| it.as_str() == *name);
    let states = wanted.iter().flat_map(|wanted| &wanted.states);
    let unknown: BTreeSet<_> = states.filter(|name| !is_state(name)).collect();
    reply.i32(0);
    reply.i16(code(&found));
    reply.array(unknown, |reply, name| reply.string(name));
    let found = found.unwrap_or_default();
    reply.structs(&found, |reply, (id, producer, state)| {
        reply.string(id.as_str());
        reply.i64(producer.0);
        reply.string(state.as_str());
    });
    reply.tags();
    Ok(())
}

async fn all(context: &Context, wanted: &Wanted) -> Result<Vec<Found>, KafkaError> {
    let handles = context.service.transactions().all_here();
    let asked = handles.iter().map(|handle| {
        let wanted = wanted.clone();
        handle.call(move |shard| {
            Ok(shard.all(|id, transaction| {
                let found = (id.clone(), transaction.producer, transaction.state);
                wanted.includes(id, transaction).then_some(found)
            }))
        })
    });
    let mut all = Vec::new();
    for found in join_all(asked).await {
        match found {
            Ok(found) => all.extend(found),
            // Another broker has them now.
            Err(CoordinationError::NotCoordinator) => {}
            Err(_) => return Err(KafkaError::CoordinatorLoadInProgress),
        }
    }
    Ok(all)
}
