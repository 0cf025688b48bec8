"""Uses the client of openapi-python-client."""

import json
import sys

from trimaran_client import Client, models
from trimaran_client.api.queues import get_v1_queues_group, post_v1_queues_group_acknowledge, post_v1_queues_group_receive
from trimaran_client.api.v2 import (
    get_consumers_group_instances_instance_offsets,
    get_consumers_group_instances_instance_records,
    post_consumers_group,
    post_consumers_group_instances_instance_offsets,
    post_consumers_group_instances_instance_subscription,
    post_topics_topic,
)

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
