//! The produce endpoints of Confluent's REST API v3.
//! `POST /v3/clusters/{cluster}/topics/{topic}/records` receives a stream of records and
//! concurrently returns a stream of receipts on the same connection. `records:batch` uses one
//! complete request and response instead.

mod batch;
mod chunk;
mod keyed;
mod open;
mod receipt;
mod schema_fields;
mod stream;

pub(crate) use batch::batch;
pub(crate) use open::open;
