"""Tests what an application's author uses: the examples, generated clients, and the brokers behind a proxy."""
