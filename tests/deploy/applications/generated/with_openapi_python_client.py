"""Uses the client of openapi-python-client."""

import io
import json
import sys

from trimaran_client import Client, models
from trimaran_client.api.groups import (
    delete_v1_groups_group,
    get_v1_groups,
    get_v1_groups_group,
    post_v1_groups_group_acknowledge,
    post_v1_groups_group_extend,
    post_v1_groups_group_receive,
    post_v1_groups_group_release,
    post_v1_groups_group_seek,
)
from trimaran_client.api.queues import get_v1_queues_group, post_v1_queues_group_acknowledge, post_v1_queues_group_receive
from trimaran_client.api.records import (
    delete_v1_tokens_token_id,
    get_v1_tokens,
    get_v1_topics_topic_records,
    options_v1_topics_topic_records,
    post_v1_tokens,
    post_v1_topics_topic_records,
    post_v1_transactions,
)
from trimaran_client.api.topics import delete_v1_topics_topic, get_v1, patch_v1_topics_topic, put_v1_topics_topic
from trimaran_client.api.v2 import (
    get_consumers_group_instances_instance_offsets,
    get_consumers_group_instances_instance_records,
    post_consumers_group,
    post_consumers_group_instances_instance_offsets,
    post_consumers_group_instances_instance_subscription,
    post_topics_topic,
)
from trimaran_client.types import File

server, topic = sys.argv[1:]
client, queue = Client(server), f"{topic}-jobs"

records = models.JsonRecordsInput([models.JsonRecordInput(value=it) for it in [{"id": 1}, "text", 3]])
post_topics_topic.sync(topic, client=client, body=records)

settings = models.CreateConsumerBodyInput(format_="json", auto_offset_reset="earliest")
name = post_consumers_group.sync(topic, client=client, body=settings).instance_id
subscription = models.SubscriptionBodyInput(topics=[topic])
post_consumers_group_instances_instance_subscription.sync(topic, name, client=client, body=subscription)
poll = get_consumers_group_instances_instance_records.sync_detailed(topic, name, client=client, timeout=30_000, token="start")
post_consumers_group_instances_instance_offsets.sync(topic, name, client=client, token=poll.headers["consumer-token"])
committed = get_consumers_group_instances_instance_offsets.sync(topic, name, client=client).offsets[0].offset

jobs = post_v1_queues_group_receive.sync(queue, client=client, body=models.ReceiveBodyInput(topic, max_records=3)).records
post_v1_queues_group_acknowledge.sync(queue, client=client, body=models.ReceiptsBodyInput([it.receipt for it in jobs]))
acknowledged = get_v1_queues_group.sync(queue, client=client).totals.acknowledged

print(json.dumps([[it.value for it in poll.parsed], [it.value for it in jobs], committed, acknowledged]))

name = f"{topic}-native"
client.get_httpx_client().event_hooks["response"].append(lambda response: response.raise_for_status())
observed = {"lists_routes": bool(get_v1.sync(client=client).routes)}
settings = models.TopicBodyInputSettings.from_dict({"retention.ms": 86_400_000})
created = put_v1_topics_topic.sync(name, client=client, body=models.TopicBodyInput(partitions=1, settings=settings))
options_v1_topics_topic_records.sync(name, client=client, web_hook_request_origin="sender.example")
post_v1_topics_topic_records.sync(name, client=client, key="7", body=models.JsonBodyInput.from_dict({"id": 1}))
post_v1_topics_topic_records.sync(name, client=client, expected_offset=1, body=File(io.BytesIO(b'{"id": 2}')))

request = models.GroupReceiveBodyInput(name, max_records=1)
first = post_v1_groups_group_receive.sync(name, client=client, body=request)
post_v1_groups_group_extend.sync(name, client=client, body=models.GroupExtendBodyInput(first.receipt, lease_ms=60_000))
post_v1_groups_group_release.sync(name, client=client, body=models.GroupReleaseBodyInput(first.receipt))
second = post_v1_groups_group_receive.sync(name, client=client, body=request)
output = models.TransactionRecordInput(topic=name, value="output")
post_v1_transactions.sync(client=client, body=models.TransactionBodyInput(records=[output], acknowledge=second.receipt))
third = post_v1_groups_group_receive.sync(name, client=client, body=request)
post_v1_groups_group_acknowledge.sync(name, client=client, body=models.GroupAcknowledgeBodyInput(third.receipt))
observed["received"] = [response.records[0].value for response in (first, second, third)]
observed["read"] = [
    record.value for record in get_v1_topics_topic_records.sync(name, client=client, offset=2, wait_ms=30_000).records
]

observed["lag"] = get_v1_groups_group.sync(name, client=client).lag
observed["lists_group"] = name in [entry.group for entry in get_v1_groups.sync(client=client).groups]
(moved,) = post_v1_groups_group_seek.sync(
    name, client=client, body=models.GroupSeekBodyInput(topic=name, to=models.GroupPositionInputType0.EARLIEST)
).partitions
observed["moved"] = [moved.before, moved.after]
delete_v1_groups_group.sync(name, client=client)

token = post_v1_tokens.sync(client=client, body=models.IssueTokenBodyInput.from_dict({"topic": name, "permission": "read"}))
observed["lists_token"] = token.id in [entry.id for entry in get_v1_tokens.sync(client=client).tokens]
delete_v1_tokens_token_id.sync(token.id, client=client)
changed = patch_v1_topics_topic.sync(name, client=client, body=models.TopicChangeBodyInput(partitions=2))
observed["partitions"] = [created.partitions, changed.partitions]
delete_v1_topics_topic.sync(name, client=client)
print(json.dumps(observed))
