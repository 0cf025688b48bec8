"""The harness of the tiering suite.

`servers` runs a real S3 server, whose objects the tests inspect with `s3`. The brokers of a `cluster` reach it through a
`proxy`, which injects faults. `guide` names the sections of the manual that have commands, and `benchmark` measures.
"""
