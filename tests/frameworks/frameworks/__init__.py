"""Starts the frameworks, and the database that one of them reads."""

import os
from pathlib import Path

JARS = Path(os.environ.get("FRAMEWORK_JARS", "."))
# On two cores, the optimising compiler would take more time than it saves.
JAVA = ["java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
# The limit for each wait for a framework. An idle Iceberg sink can take two minutes to commit its last rows.
PATIENCE_SECONDS = 300
