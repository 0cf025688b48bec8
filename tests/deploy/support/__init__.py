"""Support code for the deployment tests."""
