"""Draws latency and availability over time as SVG, with the faults shaded."""

import math
from collections import Counter
from collections.abc import Iterator, Sequence
from html import escape

from chaos.faults import Injection
from chaos.history import SECOND, Operation, Sample

WIDTH, HEIGHT = 1200, 690
LEFT, RIGHT = 70, 1180
FAULTS_TOP, LATENCY_TOP, LATENCY_BOTTOM, AVAILABILITY_TOP, AVAILABILITY_BOTTOM = 70, 215, 480, 520, 640
# The latency axis is logarithmic, from 1 ms.
LATENCY_LABELS = ["1 ms", "10 ms", "100 ms", "1 s", "10 s", "100 s"]
DOT, CROSS = "h0.1", "m-3-3l6 6m0-6l-6 6"
WRITES = [Operation.KAFKA_PRODUCE, Operation.COMPACTED_PRODUCE]
SERIES = [
    ("Kafka produce", "#0072b2", WRITES),
    ("HTTP produce", "#009e73", [Operation.HTTP_PRODUCE]),
    ("offset commit", "#cc79a7", [Operation.CLASSIC_COMMIT, Operation.CONSUMER_COMMIT, Operation.HTTP_COMMIT]),
    ("transaction", "#d55e00", [Operation.TRANSACTION_COMMIT, Operation.TRANSACTION_ABORT]),
    ("queue ack", "#56b4e9", [Operation.HTTP_ACKNOWLEDGE, Operation.KAFKA_ACKNOWLEDGE]),
]


def availability(samples: Sequence[Sample]) -> dict[int, float]:
    """Returns, for each second, the share of its writes that were acknowledged within one second.

    Only the Kafka producers count, because they keep their rate during an outage.
    """
    writes = [sample for sample in samples if sample.operation in WRITES]
    started = Counter(write.invoked // SECOND for write in writes)
    timely = Counter(
        write.invoked // SECOND for write in writes if write.succeeded and write.completed - write.invoked <= SECOND
    )
    return {second: timely[second] / started[second] for second in sorted(started)}


def text(x: float, y: float, content: str, attributes: str = "") -> str:
    """Returns a text element."""
    return f'<text x="{x:.1f}" y="{y:.1f}" {attributes}>{escape(content)}</text>'


def grid_line(y: float, label: str) -> str:
    """Returns a horizontal line with its label."""
    return f'<path d="M{LEFT} {y:.1f}H{RIGHT}" stroke="#ccc"/>' + text(LEFT - 6, y + 4, label, 'text-anchor="end"')


class Plot:
    """The plot of one trial."""

    def __init__(self, samples: Sequence[Sample], injections: Sequence[Injection]) -> None:
        self._samples = samples
        self._injections = injections
        self._seconds = max([0, *(it.completed for it in samples), *(it.end for it in injections)]) // SECOND + 1

    def svg(self, title: str) -> str:
        """Returns the document."""
        elements = [
            f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}" font-family="sans-serif" font-size="12">',
            f'<rect width="{WIDTH}" height="{HEIGHT}" fill="white"/>',
            text(LEFT, 28, title, 'font-size="17"'),
            *self._faults(),
            *self._latency(),
            *self._availability(),
            *self._time_axis(),
            "</svg>\n",
        ]
        return "\n".join(elements)

    def _x(self, time: float) -> float:
        return LEFT + (RIGHT - LEFT) * time / SECOND / self._seconds

    def _faults(self) -> Iterator[str]:
        previous_end, label_x = 0, 0.0
        for fault in self._injections:
            x, width = self._x(fault.start), max(self._x(fault.end) - self._x(fault.start), 1)
            area = f'x="{x:.1f}" y="{FAULTS_TOP}" width="{width:.1f}" height="{AVAILABILITY_BOTTOM - FAULTS_TOP}"'
            tooltip = f"<title>{escape(f'{fault.kind}: {fault.description}')}</title>"
            yield f'<rect {area} fill="#e69f00" fill-opacity="0.16">{tooltip}</rect>'
            label_x = label_x + 12 if fault.start < previous_end else x + 11
            previous_end = max(previous_end, fault.end)
            y = LATENCY_TOP - 4
            yield text(label_x, y, fault.kind, f'font-size="11" transform="rotate(-90 {label_x:.1f} {y})"')

    def _latency(self) -> Iterator[str]:
        decades = len(LATENCY_LABELS) - 1

        def y(microseconds: float) -> float:
            decade = min(math.log10(max(microseconds / 1000, 1)), decades)
            return LATENCY_BOTTOM - (LATENCY_BOTTOM - LATENCY_TOP) * decade / decades

        for decade, label in enumerate(LATENCY_LABELS):
            yield grid_line(y(1000 * 10**decade), label)
        yield text(LEFT, 56, "Latency by start time; a cross is a failure")
        for index, (label, colour, operations) in enumerate(SERIES):
            marks = "".join(
                f"M{self._x(it.invoked):.1f} {y(it.completed - it.invoked):.1f}{DOT if it.succeeded else CROSS}"
                for it in self._samples
                if it.operation in operations
            )
            yield f'<path d="{marks}" fill="none" stroke="{colour}" stroke-width="2" stroke-linecap="round" opacity="0.7"/>'
            yield text(RIGHT - 130 * (len(SERIES) - index), 56, f"● {label}", f'fill="{colour}"')

    def _availability(self) -> Iterator[str]:
        def y(share: float) -> float:
            return AVAILABILITY_BOTTOM - (AVAILABILITY_BOTTOM - AVAILABILITY_TOP) * share

        yield text(LEFT, AVAILABILITY_TOP - 10, "Availability: Kafka writes acknowledged within 1 s")
        for share in (0, 0.5, 1):
            yield grid_line(y(share), f"{share:.0%}")
        steps = " ".join(
            f"{self._x(edge * SECOND):.1f},{y(share):.1f}"
            for second, share in availability(self._samples).items()
            for edge in (second, second + 1)
        )
        yield f'<polyline points="{steps}" fill="none" stroke="#0072b2" stroke-width="2"/>'

    def _time_axis(self) -> Iterator[str]:
        for second in range(0, self._seconds + 1, 10 * math.ceil(self._seconds / 200)):
            yield text(self._x(second * SECOND), AVAILABILITY_BOTTOM + 20, f"{second} s", 'text-anchor="middle"')
