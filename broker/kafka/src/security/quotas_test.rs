//! Tests the APIs for client quotas.

use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};
use trimaran_security::acl::{Operation, Resource};
use trimaran_security::quota::{EntityName, QuotaEntity, QuotaKind, QuotaValue};
use trimaran_test_broker::TestBroker;
use trimaran_test_broker::controller::SecurityController;

use crate::test_client::{Client, text, versions};

const PRODUCE: &str = "producer_byte_rate";
const ALICE: (&str, Option<&str>) = ("user", Some("alice"));

fn entry(entity: &[(&str, Option<&str>)], values: &[(&str, Option<f64>)]) -> EntryData {
    let entity = entity.iter().map(|(entity_type, name)| {
        EntityData::default()
            .with_entity_type(text(entity_type))
            .with_entity_name(name.map(text))
    });
    let operations = values.iter().map(|(key, value)| {
        OpData::default()
            .with_key(text(key))
            .with_value(value.unwrap_or_default())
            .with_remove(value.is_none())
    });
    EntryData::default()
        .with_entity(entity.collect())
        .with_ops(operations.collect())
}

async fn alter(client: &mut Client, entries: Vec<EntryData>, validate_only: bool) -> Vec<i16> {
    let request = AlterClientQuotasRequest::default()
        .with_entries(entries)
        .with_validate_only(validate_only);
    let entries = client.call(1, &request).await.entries;
    entries.iter().map(|entry| entry.error_code).collect()
}

fn filter(components: &[(&str, i8, Option<&str>)]) -> DescribeClientQuotasRequest {
    let components = components.iter().map(|(entity_type, match_type, name)| {
        ComponentData::default()
            .with_entity_type(text(entity_type))
            .with_match_type(*match_type)
            .with_match(name.map(text))
    });
    DescribeClientQuotasRequest::default().with_components(components.collect())
}

#[tokio::test]
async fn describe_selects_entities_by_name_default_and_strictness() {
    let mut client = Client::connected().await;
    let alice = || Some(EntityName::Named("alice".to_owned()));
    let default = || Some(EntityName::Default);
    for (user, client_id, limit) in [
        (default(), None, 1.0),
        (alice(), None, 2.0),
        (alice(), default(), 3.0),
    ] {
        let entity = QuotaEntity {
            user,
            client_id,
            ip: None,
        };
        let (kind, value) = (
            QuotaKind::ProducerByteRate,
            QuotaValue::try_from(limit).ok(),
        );
        client
            .broker
            .edit_image(|image| image.quotas.set(&entity, kind, value));
    }
    for (request, expected) in [
        (filter(&[]), &[1.0, 2.0, 3.0][..]),
        (filter(&[("user", 0, Some("alice"))]), &[2.0, 3.0]),
        (filter(&[("user", 1, None)]), &[1.0]),
        (filter(&[("user", 2, None)]).with_strict(true), &[1.0, 2.0]),
        (filter(&[("ip", 2, None)]), &[]),
    ] {
        for version in versions::<DescribeClientQuotasRequest>() {
            let entries = client.call(version, &request).await.entries.unwrap();
            let limits: Vec<f64> = entries.iter().map(|it| it.values[0].value).collect();
            assert_eq!(limits, expected, "{request:?}");
        }
    }
}

#[tokio::test]
async fn describe_rejects_invalid_filters() {
    let mut client = Client::connected().await;
    for (request, error_code) in [
        (filter(&[("user", 0, None)]), 42),
        (filter(&[("user", 3, None)]), 42),
        (filter(&[("", 1, None)]), 42),
        (filter(&[("group", 1, None)]), 35),
        (filter(&[("user", 1, None), ("user", 2, None)]), 42),
        (filter(&[("ip", 1, None), ("user", 1, None)]), 42),
    ] {
        let response = client.call(1, &request).await;
        assert_eq!((response.error_code, response.entries), (error_code, None));
    }
}

#[tokio::test]
async fn reading_quotas_needs_describe_configs_and_changing_them_needs_alter_configs() {
    let mut client = Client::with_broker(TestBroker::enforcing().await).await;
    let invalid = filter(&[("user", 3, None)]);
    assert_eq!(client.call(1, &invalid).await.error_code, 31);
    client
        .broker
        .allow("ANONYMOUS", Operation::DescribeConfigs, Resource::CLUSTER);
    assert_eq!(client.call(1, &filter(&[])).await.error_code, 0);
    let entries = vec![entry(&[ALICE], &[(PRODUCE, Some(1.0))])];
    assert_eq!(alter(&mut client, entries.clone(), true).await, [31]);
    client
        .broker
        .allow("ANONYMOUS", Operation::AlterConfigs, Resource::CLUSTER);
    assert_eq!(alter(&mut client, entries, true).await, [0]);
}

#[tokio::test]
async fn alter_validates_the_entity_and_its_quotas() {
    let mut client = Client::connected().await;
    let (ip, connections) = (("ip", Some("::1")), "connection_creation_rate");
    for (entry, error_code) in [
        (
            entry(&[ALICE, ("client-id", None)], &[(PRODUCE, Some(1.0))]),
            0,
        ),
        (entry(&[ALICE], &[("request_percentage", Some(0.5))]), 0),
        (entry(&[ip], &[(connections, Some(5.0))]), 0),
        (entry(&[ALICE], &[("unknown_rate", None)]), 0),
        (entry(&[ALICE], &[("unknown_rate", Some(1.0))]), 42),
        (
            entry(&[ALICE], &[("controller_mutation_rate", Some(0.5))]),
            0,
        ),
        (entry(&[ALICE], &[(connections, Some(5.0))]), 42),
        (entry(&[ALICE], &[(PRODUCE, Some(0.0))]), 42),
        (entry(&[ALICE], &[(PRODUCE, Some(1.5))]), 42),
        (
            entry(&[ALICE], &[(PRODUCE, Some(1.0)), (PRODUCE, None)]),
            42,
        ),
        (entry(&[ip], &[(PRODUCE, Some(1.0))]), 42),
        (entry(&[ip, ALICE], &[]), 42),
        (entry(&[("user", Some(""))], &[]), 42),
        (entry(&[("group", None)], &[]), 42),
        (entry(&[], &[]), 42),
    ] {
        let codes = alter(&mut client, vec![entry.clone()], true).await;
        assert_eq!(codes, [error_code], "{entry:?}");
    }
}

#[tokio::test]
async fn alter_commits_only_the_valid_entities() {
    let controller = SecurityController::start().await;
    let mut client = Client::with_broker(controller.broker().await).await;
    let repeated = entry(&[("user", Some("bob"))], &[(PRODUCE, Some(1.0))]);
    let valid = entry(
        &[ALICE],
        &[(PRODUCE, None), ("connection_creation_rate", None)],
    );
    let entries = vec![valid, repeated.clone(), repeated];
    assert_eq!(alter(&mut client, entries, false).await, [0, 42]);
    let quotas = controller.last_changes().quotas;
    assert_eq!(quotas.len(), 1);
    assert_eq!(quotas[0].values, [(QuotaKind::ProducerByteRate, None)]);
}
