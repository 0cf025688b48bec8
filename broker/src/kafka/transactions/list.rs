//! `ListTransactions` (66): lists the transactional ids that this broker coordinates. Tools query
//! every broker.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use trimaran_coordinator::{Pattern, Transaction, TransactionState, TransactionalId};
use trimaran_types::{KafkaError, ProducerId};

use crate::coordinators::runtime::CoordinationError;
use crate::kafka::{Context, DecodeError, HandlerResult, Reader, Request, Writer, error_code};
use crate::wall_clock;

/// Selects the transactions to list. An empty list matches all.
#[derive(Debug, Clone)]
struct TransactionFilter {
    states: Vec<String>,
    producers: Vec<i64>,
    /// Matches only transactions that have been open for longer than this. A negative value matches
    /// all.
    duration_ms: i64,
    /// A regular expression that the transactional id must match.
    pattern: Option<Pattern>,
}

impl TransactionFilter {
    /// Reads the filter. An invalid pattern yields the inner error, which is returned to the
    /// client.
    fn read(body: &mut Reader, version: i16) -> Result<Result<Self, KafkaError>, DecodeError> {
        let mut filter = Self {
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
                filter.pattern = pattern;
                Ok(filter)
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

type TransactionListing = (TransactionalId, ProducerId, TransactionState);

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let filter = request.read(TransactionFilter::read)?;
    let listings = match &filter {
        Ok(filter) => local_transactions(context, filter).await,
        Err(error) => Err(*error),
    };
    let is_state = |name: &&String| TransactionState::ALL.iter().any(|it| it.as_str() == *name);
    let states = filter.iter().flat_map(|filter| &filter.states);
    let unknown: BTreeSet<_> = states.filter(|name| !is_state(name)).collect();
    reply.i32(0);
    reply.i16(error_code(&listings));
    reply.array(unknown, |reply, name| reply.string(name));
    let listings = listings.unwrap_or_default();
    reply.structs(&listings, |reply, (id, producer, state)| {
        reply.string(id.as_str());
        reply.i64(producer.0);
        reply.string(state.as_str());
    });
    reply.tags();
    Ok(())
}

async fn local_transactions(
    context: &Context,
    filter: &TransactionFilter,
) -> Result<Vec<TransactionListing>, KafkaError> {
    let handles = context.ops.transactions().all_local();
    let calls = handles.iter().map(|coordinator_handle| {
        let filter = filter.clone();
        coordinator_handle.call(move |shard| {
            Ok(shard.filter_map(|id, transaction| {
                let listing = (id.clone(), transaction.producer, transaction.state);
                filter.includes(id, transaction).then_some(listing)
            }))
        })
    });
    let mut all = Vec::new();
    for listings in join_all(calls).await {
        match listings {
            Ok(listings) => all.extend(listings),
            // These ids have moved to another broker.
            Err(CoordinationError::NotCoordinator) => {}
            Err(_) => return Err(KafkaError::CoordinatorLoadInProgress),
        }
    }
    Ok(all)
}
