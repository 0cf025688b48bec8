# One node for development, without TLS or authentication.
#
#   make image
#   docker compose -f deploy/compose/single-node.yml up --wait
#
#           from the host     from other containers
#   Kafka   localhost:9092    kafka:19092
#   HTTP    localhost:8082    kafka:8082
name: trimaran

services:
  kafka:
    image: ${TRIMARAN_IMAGE:-trimaran}
    hostname: kafka
    ports:
      - 127.0.0.1:9092:9092
      - 127.0.0.1:8082:8082
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      # A client reconnects to the address that its listener advertises, so the host and the containers need one each.
      KAFKA_LISTENERS: HOST://:9092,INTERNAL://:19092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9092,INTERNAL://kafka:19092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: 1
      KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
    volumes:
      - data:/var/lib/kafka/data
    # Other services can wait for this check with `depends_on` and `condition: service_healthy`.
    healthcheck:
      test: [CMD, trimaran-server, health]
      interval: 2s
      timeout: 5s
      start_period: 60s
    stop_grace_period: 60s

volumes:
  data:
