"""Tests of the container image and the Compose files."""
