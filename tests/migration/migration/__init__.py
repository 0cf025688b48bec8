"""The harness of the migration suite.

`kafka` and `trimaran` run the clusters. `application` runs the chaos test's clients on either, and checks their history.
`security` has the users and ACLs, and `guide` runs the commands of the manual.
`streams` runs a Kafka Streams application, and `benchmark` compares a mirror with MirrorMaker 2.
"""
