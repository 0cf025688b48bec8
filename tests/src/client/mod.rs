//! Test clients for the HTTP API and the Kafka protocol.

mod admin;
mod consumer;
mod group_consumer;
mod kafka;
mod kafka_requests;
mod login;
mod produce;
mod producer;
mod queue_worker;
mod raw_http;
mod response;
mod rest;
mod whole_log;

pub use admin::Admin;
pub use consumer::{Consumer, ConsumerPlan};
pub use group_consumer::{GroupConsumer, GroupRecord};
pub use kafka::KafkaConnection;
pub use login::Login;
pub use produce::{ProduceRequest, RecordOutcome, send_one, write_one};
pub use producer::{OnUnknown, Producer, ProducerPlan};
pub use queue_worker::QueueWorker;
pub use raw_http::{RawResponse, exchange, hang_up_after};
pub use response::JsonResponse;
pub use rest::Rest;
pub use whole_log::{end_offset, read_whole};
