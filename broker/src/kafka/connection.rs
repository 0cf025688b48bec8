//! One connection: requests, answered in the order that they come, as in Kafka.
//!
//! One is begun when the one before it is answered. Only of those that write, several may wait for their
//! acknowledgement: what came meanwhile is then written, synced and copied together. Each has its place in
//! the log before the next one is begun.

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesOrdered;
use parking_lot::Mutex;
use tokio::io::AsyncWriteExt as _;
use tokio_util::sync::CancellationToken;
use trimaran_data_plane::partition::{Turn, TurnEnd};
use trimaran_listener::ClientStream;

use super::apis::{API_VERSIONS, Api, PRODUCE, api_of};
use super::context::Context;
use super::inbox::{Inbox, NoRequest};
use super::request::{Head, Incoming, Request, parse};
use super::wire::{Malformed, Response};
use super::{Unanswered, api_versions};
use crate::http::App;

/// Requests that wait for their acknowledgement at a time. Producers that number their records send five.
const UNACKNOWLEDGED_MAX: usize = 8;

/// Answers what comes until the client goes, asks for nonsense, or `stop`.
pub(super) async fn converse(mut stream: ClientStream, app: Arc<App>, stop: CancellationToken) {
    let address = stream.address();
    // Who comes before the broker serves goes to another one, as if it were not there yet.
    let Some(service) = app.service().cloned() else {
        return;
    };
    let context = Context {
        peer: stream.peer(),
        address,
        service,
        app,
        fetch_session: Mutex::default(),
    };
    let mut inbox = Inbox::default();
    let mut share = context.app.body_budget.share();
    let mut written = FuturesOrdered::new();
    let mut before: Option<TurnEnd> = None;
    loop {
        let takes = written.len() < UNACKNOWLEDGED_MAX && !stop.is_cancelled();
        let next = tokio::select! {
            biased;
            Some(answered) = written.next() => match send(&mut stream, address, answered).await {
                true => continue,
                false => return,
            },
            () = stop.cancelled(), if written.is_empty() => return,
            next = inbox.next(&mut stream, &mut share), if takes => next,
        };
        let incoming = match next {
            Ok(frame) if context.app.readiness.takes_requests() => parse(frame),
            Ok(_) => break,
            Err(error) => {
                tell_end(address, &error);
                break;
            }
        };
        let share = std::mem::replace(&mut share, context.app.body_budget.share());
        match incoming {
            Ok(Incoming::Known(api, head, mut request)) if api.key == PRODUCE => {
                let (turn, end) = Turn::begin();
                request.turn = turn;
                let (context, before) = (&context, before.replace(end));
                written.push_back(async move {
                    if let Some(before) = before {
                        before.come().await;
                    }
                    let answered = answer(context, api, &head, request).await;
                    drop(share);
                    answered
                });
            }
            incoming => {
                // Who asks anything else sees what was written.
                while let Some(answered) = written.next().await {
                    if !send(&mut stream, address, answered).await {
                        return;
                    }
                }
                let answered = answer_alone(&context, incoming).await;
                if !send(&mut stream, address, answered).await {
                    return;
                }
            }
        }
    }
    // What was taken is done, whether or not somebody still listens.
    while let Some(answered) = written.next().await {
        send(&mut stream, address, answered).await;
    }
}

async fn answer(
    context: &Context,
    api: &Api,
    head: &Head,
    request: Request,
) -> Result<Response, Unanswered> {
    let mut reply = head.reply(api);
    (api.answer)(context, request, &mut reply).await?;
    Ok(reply.finish())
}

async fn answer_alone(
    context: &Context,
    incoming: Result<Incoming, Malformed>,
) -> Result<Response, Unanswered> {
    match incoming? {
        Incoming::Known(api, head, request) => answer(context, api, &head, request).await,
        Incoming::Unsupported(head) if head.key == API_VERSIONS => {
            Ok(api_versions::of_too_new(&head))
        }
        Incoming::Unsupported(head) => Err(Unanswered::Unsupported {
            key: head.key,
            version: head.version,
            offered: api_of(head.key).map(|api| api.versions.clone()),
        }),
    }
}

/// Sends an answer, if there is one; whether the conversation goes on.
async fn send(
    stream: &mut ClientStream,
    address: SocketAddr,
    answered: Result<Response, Unanswered>,
) -> bool {
    match answered {
        Ok(mut response) => {
            let sent = stream.write_all_buf(&mut response).await;
            if let Err(error) = &sent {
                tracing::debug!(%address, %error, "the client did not read its answer in time");
            }
            sent.is_ok()
        }
        Err(Unanswered::NotWanted) => true,
        Err(error) => {
            tracing::warn!(%address, %error, "closed the connection of a Kafka client");
            false
        }
    }
}

fn tell_end(address: SocketAddr, error: &NoRequest) {
    match error {
        NoRequest::Tls
        | NoRequest::Http
        | NoRequest::Length(_)
        | NoRequest::TooSlow
        | NoRequest::NoRoom => tracing::warn!(
            %address,
            %error,
            "closed the connection of a Kafka client"
        ),
        error => tracing::trace!(%address, %error, "connection ended"),
    }
}
