"""GetTelemetrySubscriptions, PushTelemetry, and the settings of client metrics subscriptions."""

from harness import ZERO_UUID, Session, case

from .configs import APPEND, CLIENT_METRICS, DELETE, SET, changes_of, describe, resource

# The subscription id is a checksum. The other fields are deliberate differences, which `subscription` shows.
OWN_CHOICES = ["SubscriptionId", "AcceptedCompressionTypes", "DeltaTemporality", "RequestedMetrics", "PushIntervalMs"]


@case()
def subscription(s: Session) -> None:
    s.send("GetTelemetrySubscriptions", ignore=["SubscriptionId"], ClientInstanceId=ZERO_UUID)


@case()
def pushes(s: Session) -> None:
    """Each sequence starts with a new instance. A step is a push with these fields, or None for a subscription."""
    sequences = {
        "too early": [None, {}, {}, None],
        "terminating": [{}, {"Terminating": True}, {}],
        "unknown subscription": [{"SubscriptionId": 1}, None],
        "unknown codec": [{"CompressionType": 9}, None],
        "too large": [{"Metrics": bytes(1024 * 1024 + 1)}],
        "no instance": [{"ClientInstanceId": ZERO_UUID}],
    }
    for label, steps in sequences.items():
        connection = s.connect()
        first = s.send("GetTelemetrySubscriptions", to=connection, ignore=OWN_CHOICES, ClientInstanceId=ZERO_UUID)
        instance = {"ClientInstanceId": first.ClientInstanceId}
        for step in steps:
            if step is None:
                s.send("GetTelemetrySubscriptions", to=connection, label=label, ignore=OWN_CHOICES, **instance)
            else:
                fields = {**instance, "SubscriptionId": first.SubscriptionId, "Metrics": b"", **step}
                s.send("PushTelemetry", to=connection, label=label, **fields)


@case()
def invalid_settings(s: Session) -> None:
    values = {
        "interval.ms": ["99", "100", " 3600000", "3600001", "soon", ""],
        "metrics": ["", "*", "a, b", "a,a", "a,,b"],
        "match": ["", "client_id=a.*", "client_id", "client_id=", "client_id=a=b", "client_id=(", "user=a"],
        "no.such": ["1"],
    }
    for setting, texts in values.items():
        for text in texts:
            change = changes_of(CLIENT_METRICS, s.name("subscription"), (setting, SET, text))
            s.send("IncrementalAlterConfigs", label=f"{setting}={text}", Resources=[change], ValidateOnly=True)
    appended = changes_of(CLIENT_METRICS, s.name("subscription"), ("metrics", APPEND, "a"))
    s.send("IncrementalAlterConfigs", label="append", Resources=[appended], ValidateOnly=True)
    unnamed = changes_of(CLIENT_METRICS, "", ("metrics", SET, "a"))
    s.send("IncrementalAlterConfigs", label="no name", Resources=[unnamed], ValidateOnly=True)


# A change makes Kafka reset every client instance, which would disturb `pushes`.
@case(exclusive=True)
def settings(s: Session) -> None:
    name = s.name("subscription")

    def is_listed() -> bool:
        return name in [listed.ResourceName for listed in s.call("ListConfigResources", 0).ConfigResources]

    describe(s, "missing", resource(CLIENT_METRICS, name), IncludeSynonyms=True)
    changes = [("metrics", SET, "a, b"), ("match", SET, f"client_id={name}")]
    s.send("IncrementalAlterConfigs", Resources=[changes_of(CLIENT_METRICS, name, *changes)])
    s.until("the subscription is listed", is_listed)
    describe(s, "set", resource(CLIENT_METRICS, name), IncludeSynonyms=True)
    changes = [(setting, DELETE, None) for setting in ("metrics", "match", "interval.ms")]
    s.send("IncrementalAlterConfigs", Resources=[changes_of(CLIENT_METRICS, name, *changes)])
    s.until("the subscription is gone", lambda: not is_listed())
