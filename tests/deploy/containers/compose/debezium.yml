# The usual settings for Debezium's image: NODE_ID and NODE_ROLE without a prefix, and a dynamic quorum of one node.
services:
  kafka:
    image: ${TRIMARAN_IMAGE}
    ports: ["9092:9092"]
    environment:
      - CLUSTER_ID=q1Sh-9_ISia_zwGINzRvyQ
      - NODE_ID=1
      - NODE_ROLE=combined
      - KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=kafka:9093
      - KAFKA_LISTENERS=PLAINTEXT://kafka:19092,HOST://:9092,CONTROLLER://kafka:9093
      - KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:19092,HOST://localhost:9092
      - KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT
