//! `kafka-topics`: lists, creates, extends and deletes topics.

use regex::Regex;
use trimaran_kafka_client::{Client, Target, check};
use trimaran_kafka_wire::topics::create_partitions::{self, CreatePartitionsRequest};
use trimaran_kafka_wire::topics::create_topics::{self, CreateTopicsRequest};
use trimaran_kafka_wire::topics::delete_topics::{self, DeleteTopicsRequest};
use trimaran_kafka_wire::topics::metadata::ResponseTopic;
use trimaran_types::{KafkaError, TopicId};

use super::describe_topics::{FILTERS, describe};
use super::{Options, Result, Script, ScriptError, connect, split_setting, timeout_ms};

pub(super) const SCRIPT: Script = Script {
    name: "kafka-topics",
    commands: &[],
    options: "bootstrap-server= command-config= list describe create alter delete topic= partitions= \
              replication-factor= replica-assignment= config=* if-exists if-not-exists exclude-internal \
              under-replicated-partitions unavailable-partitions under-min-isr-partitions \
              at-min-isr-partitions topics-with-overrides topic-id= partition-size-limit-per-response=",
    alternative: "'trimaran topic'",
    run: |options| Box::pin(run(options)),
};

const NO_TOPIC_ID: &str = "AAAAAAAAAAAAAAAAAAAAAA";

async fn run(options: &Options) -> Result {
    let action = options.action(&["list", "describe", "create", "alter", "delete"])?;
    check_options(options, action)?;
    let client = &mut connect(options)?;
    let result = match action {
        "create" => create(client, options).await,
        _ => apply_to_existing(client, options, action).await,
    };
    if let Err(ScriptError::Failed(message)) = result {
        // Scripts search standard output for "already exists".
        print_line!("Error while executing topic command : {message}");
        return Err(ScriptError::Reported);
    }
    result
}

fn check_options(options: &Options, action: &str) -> Result {
    if action != "create" {
        let of_create = ["config", "replication-factor", "if-not-exists"];
        options.exclude(action, &of_create)?;
    }
    if action != "describe" {
        options.exclude(action, &FILTERS)?;
        let of_describe = [
            "topics-with-overrides",
            "topic-id",
            "partition-size-limit-per-response",
        ];
        options.exclude(action, &of_describe)?;
    } else if options.has("if-exists") && !options.has("topic-id") {
        options.required("topic")?;
    }
    if !matches!(action, "create" | "alter") {
        options.exclude(action, &["partitions", "replica-assignment"])?;
    }
    if !matches!(action, "list" | "describe") {
        options.exclude(action, &["exclude-internal"])?;
        options.required("topic")?;
    }
    if action == "alter" {
        options.required("partitions")?;
    }
    if action == "create" {
        options.exclude("replica-assignment", &["partitions", "replication-factor"])?;
    }
    options.exclude("topics-with-overrides", &FILTERS)?;
    options.exclude("if-exists", &["create", "list"])
}

async fn create(client: &mut Client, options: &Options) -> Result {
    let name = options.required("topic")?;
    let mut topic = create_topics::RequestTopic {
        name: name.to_owned(),
        num_partitions: options.positive("partitions")?.unwrap_or(-1),
        replication_factor: options.positive("replication-factor")?.unwrap_or(-1),
        ..Default::default()
    };
    for setting in options.values("config") {
        let (key, value) = split_setting(setting)?;
        let (name, value) = (key.to_owned(), Some(value.trim().to_owned()));
        topic.configs.retain(|it| it.name != name);
        (topic.configs).push(create_topics::RequestConfig { name, value });
    }
    for (partition_index, broker_ids) in (0..).zip(replica_assignment(options)?) {
        topic.assignments.push(create_topics::ReplicaAssignment {
            partition_index,
            broker_ids,
        });
    }
    if name.contains(['.', '_']) {
        print_line!(
            "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore \
             ('_') could collide. To avoid issues it is best to use either, but not both."
        );
    }
    let request = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: timeout_ms(client),
        validate_only: false,
    };
    let created = client.call(&Target::Controller, &request, |response| {
        (response.topics.iter()).try_for_each(|it| check(it.error_code, &it.error_message))
    });
    match created.await {
        Ok(_) => print_line!("Created topic {name}."),
        Err(error) if error.kafka_error() != Some(KafkaError::TopicAlreadyExists) => {
            return Err(error.into());
        }
        Err(_) if options.has("if-not-exists") => {}
        Err(_) => {
            return Err(ScriptError::Failed(format!(
                "Topic '{name}' already exists."
            )));
        }
    }
    Ok(())
}

/// Returns the replicas of each partition, or nothing without `--replica-assignment`.
fn replica_assignment(options: &Options) -> Result<Vec<Vec<i32>>> {
    let parse = |replicas: &str| {
        let ids: Option<_> = replicas
            .split(':')
            .map(|it| it.trim().parse().ok())
            .collect();
        ids.ok_or_else(|| ScriptError::Failed(format!("'{replicas}' is not a list such as 1:2:3")))
    };
    let assignment = options.value("replica-assignment").unwrap_or_default();
    assignment.split_terminator(',').map(parse).collect()
}

async fn apply_to_existing(client: &mut Client, options: &Options, action: &str) -> Result {
    let filter = options.value("topic").map(topic_filter).transpose()?;
    // An id takes precedence over a name, unless it is Kafka's placeholder for no id.
    let id = options.value("topic-id").filter(|id| *id != NO_TOPIC_ID);
    let mut topics = client.metadata(None).await?.topics;
    topics.retain(|topic| match id {
        Some(id) => TopicId::from_uuid(topic.topic_id).to_string() == id,
        None => (filter.as_ref()).is_none_or(|filter| filter.is_match(name_of(topic))),
    });
    topics.retain(|it| !(it.is_internal && options.has("exclude-internal")));
    topics.sort_by(|a, b| a.name.cmp(&b.name));
    let names: Vec<_> = topics.iter().map(name_of).collect();
    match (action, id.or(options.value("topic"))) {
        ("list", _) => print_line!("{}", names.join("\n")),
        (_, Some(topic)) if names.is_empty() && !topic.is_empty() && !options.has("if-exists") => {
            let kind = if id.is_some() { "TopicId" } else { "Topic" };
            let message = format!("{kind} '{topic}' does not exist as expected");
            return Err(ScriptError::Failed(message));
        }
        _ if names.is_empty() => {}
        ("describe", _) => describe(client, options, &topics).await?,
        ("alter", _) => add_partitions(client, options, &topics).await?,
        _ => delete(client, &names).await?,
    }
    Ok(())
}

pub(super) fn name_of(topic: &ResponseTopic) -> &str {
    topic.name.as_deref().unwrap_or_default()
}

/// Kafka reads `--topic` as regular expressions that are separated by commas.
pub(super) fn topic_filter(text: &str) -> Result<Regex> {
    let pattern = text.replace(',', "|").replace(' ', "");
    let pattern = pattern.trim_matches(['"', '\'']);
    Regex::new(&format!("^(?:{pattern})$"))
        .map_err(|_| ScriptError::Failed(format!("{pattern} is an invalid regex.")))
}

async fn add_partitions(
    client: &mut Client,
    options: &Options,
    topics: &[ResponseTopic],
) -> Result {
    let count = options.positive("partitions")?.unwrap_or_default();
    let assignment = replica_assignment(options)?;
    let topic = |topic: &ResponseTopic| {
        // The option also lists the existing partitions, whose replicas do not change.
        let added = assignment.iter().skip(topic.partitions.len()).cloned();
        let added = added.map(|broker_ids| create_partitions::ReplicaAssignment { broker_ids });
        create_partitions::RequestTopic {
            name: name_of(topic).to_owned(),
            count,
            assignments: (!assignment.is_empty()).then(|| added.collect()),
        }
    };
    let request = CreatePartitionsRequest {
        topics: topics.iter().map(topic).collect(),
        timeout_ms: timeout_ms(client),
        validate_only: false,
    };
    let added = client.call(&Target::Controller, &request, |response| {
        (response.results.iter()).try_for_each(|it| check(it.error_code, &it.error_message))
    });
    Ok(added.await.map(drop)?)
}

async fn delete(client: &mut Client, names: &[&str]) -> Result {
    let topic_names: Vec<_> = names.iter().map(|it| (*it).to_owned()).collect();
    let topic = |name: &String| delete_topics::RequestTopic {
        name: Some(name.clone()),
        ..Default::default()
    };
    let request = DeleteTopicsRequest {
        topics: topic_names.iter().map(topic).collect(),
        topic_names,
        timeout_ms: timeout_ms(client),
    };
    let deleted = client.call(&Target::Controller, &request, |response| {
        (response.responses.iter()).try_for_each(|it| check(it.error_code, &it.error_message))
    });
    Ok(deleted.await.map(drop)?)
}
