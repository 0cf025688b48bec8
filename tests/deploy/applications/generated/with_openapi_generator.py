"""Uses the Python client of openapi-generator, with its default media types."""

import json
import sys

import openapi_client as api

server, topic = sys.argv[1:]
client = api.ApiClient(api.Configuration(host=server))
v2, queues, queue = api.V2Api(client), api.QueuesApi(client), f"{topic}-jobs"

v2.post_topics_topic(topic, api.JsonRecordsInput(records=[api.JsonRecordInput(value=it) for it in [{"id": 1}, "text", 3]]))

name = v2.post_consumers_group(
    topic, create_consumer_body_input=api.CreateConsumerBodyInput(format="json", auto_offset_reset="earliest")
).instance_id
v2.post_consumers_group_instances_instance_subscription(
    topic, name, subscription_body_input=api.SubscriptionBodyInput(topics=[topic])
)
poll = v2.get_consumers_group_instances_instance_records_with_http_info(topic, name, timeout=30_000, token="start")
v2.post_consumers_group_instances_instance_offsets(topic, name, token=poll.headers["consumer-token"])
committed = v2.get_consumers_group_instances_instance_offsets(topic, name).offsets[0].offset

jobs = queues.post_v1_queues_group_receive(queue, api.ReceiveBodyInput(topic=topic, max_records=3)).records
queues.post_v1_queues_group_acknowledge(queue, api.ReceiptsBodyInput(receipts=[it.receipt for it in jobs]))
acknowledged = queues.get_v1_queues_group(queue).totals.acknowledged

print(json.dumps([[it.value for it in poll.data], [it.value for it in jobs], committed, acknowledged]))

topics, records, groups, name = api.TopicsApi(client), api.RecordsApi(client), api.GroupsApi(client), f"{topic}-native"
observed = {"lists_routes": bool(topics.get_v1().routes)}
created = topics.put_v1_topics_topic(
    name, topic_body_input=api.TopicBodyInput(partitions=1, settings={"retention.ms": 86_400_000})
)
records.options_v1_topics_topic_records(name, web_hook_request_origin="sender.example")
records.post_v1_topics_topic_records(name, key="7", request_body={"id": 1})
records.post_v1_topics_topic_records(name, request_body={"id": 2}, expected_offset=1)

request = api.GroupReceiveBodyInput(topic=name, max_records=1)
first = groups.post_v1_groups_group_receive(name, request)
groups.post_v1_groups_group_extend(name, api.GroupExtendBodyInput(receipt=first.receipt, lease_ms=60_000))
groups.post_v1_groups_group_release(name, api.GroupReleaseBodyInput(receipt=first.receipt))
second = groups.post_v1_groups_group_receive(name, request)
output = api.TransactionRecordInput(topic=name, value="output")
records.post_v1_transactions(api.TransactionBodyInput(records=[output], acknowledge=second.receipt))
third = groups.post_v1_groups_group_receive(name, request)
groups.post_v1_groups_group_acknowledge(name, api.GroupAcknowledgeBodyInput(receipt=third.receipt))
observed["received"] = [response.records[0].value for response in (first, second, third)]
observed["read"] = [record.value for record in records.get_v1_topics_topic_records(name, offset=2, wait_ms=30_000).records]

observed["lag"] = groups.get_v1_groups_group(name).lag
observed["lists_group"] = name in [entry.group for entry in groups.get_v1_groups().groups]
seek = api.GroupSeekBodyInput(topic=name, to=api.GroupPositionInput("earliest"))
(moved,) = groups.post_v1_groups_group_seek(name, seek).partitions
observed["moved"] = [moved.before, moved.after]
groups.delete_v1_groups_group(name)

token = records.post_v1_tokens(api.IssueTokenBodyInput(topic=name, permission="read"))
observed["lists_token"] = token.id in [entry.id for entry in records.get_v1_tokens().tokens]
records.delete_v1_tokens_token_id(token.id)
observed["partitions"] = [
    created.partitions,
    topics.patch_v1_topics_topic(name, api.TopicChangeBodyInput(partitions=2)).partitions,
]
topics.delete_v1_topics_topic(name)
print(json.dumps(observed))
