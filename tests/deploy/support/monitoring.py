"""Locates and reads the monitoring files."""

from typing import Any

import yaml

from support.programs import REPOSITORY

ALERTS = REPOSITORY / "deploy/monitoring/alerts.yml"
DASHBOARD = REPOSITORY / "deploy/monitoring/dashboard.json"
GUIDE = REPOSITORY / "docs/operate/monitoring.md"


def alert_rules() -> list[dict[str, Any]]:
    """Returns the rules of all groups, in the order of the file."""
    return [rule for group in yaml.safe_load(ALERTS.read_text())["groups"] for rule in group["rules"]]
