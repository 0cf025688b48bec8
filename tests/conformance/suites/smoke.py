"""The basic path: create a topic, produce with every codec, fetch."""

from harness import Record, Session, batch, case
from harness.records import CODECS


@case()
def produced_batches_are_fetched_unchanged(s: Session) -> None:
    topic = s.create_topic()
    s.send("Metadata", Topics=[{"Name": topic.name}], ignore=["ControllerId"])
    for codec in CODECS:
        s.produce(topic, batch([Record(b"one" * 40, key=b"k"), Record(None, headers=[(b"h", b"v")])], s.now, codec=codec))
    partitions = [{"Partition": 0, "FetchOffset": 0, "PartitionMaxBytes": 1 << 20}]
    for version in s.versions("Fetch"):
        topics = [{"Topic": topic.name, "TopicId": topic.id, "Partitions": partitions}]
        s.send("Fetch", version, to=topic.leader(), MaxBytes=1 << 20, Topics=topics)
