# Three controllers, three brokers and Prometheus on one machine, without TLS or authentication.
#
#   make image
#   docker compose -f deploy/compose/cluster.yml up --wait
#
#                from the host                 from other containers
#   Kafka        localhost:9092, 9192, 9292    broker-1:19092, broker-2:19092, broker-3:19092
#   HTTP         localhost:8082, 8182, 8282    broker-1:8082, broker-2:8082, broker-3:8082
#   Prometheus   localhost:9090                prometheus:9090
name: trimaran-cluster

x-node: &node
  image: ${TRIMARAN_IMAGE:-trimaran}
  healthcheck:
    test: [CMD, trimaran-server, health]
    interval: 2s
    timeout: 5s
    start_period: 60s
  # A broker hands its partitions over before it exits.
  stop_grace_period: 60s

x-broker: &broker
  <<: *node
  # Compose stops services in the reverse order, so the brokers can still reach the quorum while they stop.
  depends_on: [controller-1, controller-2, controller-3]

x-quorum-settings: &quorum-settings
  KAFKA_CONTROLLER_QUORUM_VOTERS: 101@controller-1:9093,102@controller-2:9093,103@controller-3:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT

x-controller-settings: &controller-settings
  <<: *quorum-settings
  KAFKA_PROCESS_ROLES: controller
  KAFKA_LISTENERS: CONTROLLER://:9093

x-broker-settings: &broker-settings
  <<: *quorum-settings
  KAFKA_PROCESS_ROLES: broker
  # A client reconnects to the address that its listener advertises, so the host and the containers need one each.
  KAFKA_LISTENERS: HOST://:9092,INTERNAL://:19092
  KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
  # Topics stay writable, and acknowledged records safe, when one broker fails.
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  KAFKA_MIN_INSYNC_REPLICAS: 2

services:
  controller-1:
    <<: *node
    hostname: controller-1
    environment:
      <<: *controller-settings
      KAFKA_NODE_ID: 101
    volumes:
      - controller-1:/var/lib/kafka/data

  controller-2:
    <<: *node
    hostname: controller-2
    environment:
      <<: *controller-settings
      KAFKA_NODE_ID: 102
    volumes:
      - controller-2:/var/lib/kafka/data

  controller-3:
    <<: *node
    hostname: controller-3
    environment:
      <<: *controller-settings
      KAFKA_NODE_ID: 103
    volumes:
      - controller-3:/var/lib/kafka/data

  broker-1:
    <<: *broker
    hostname: broker-1
    ports:
      - 127.0.0.1:9092:9092
      - 127.0.0.1:8082:8082
    environment:
      <<: *broker-settings
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9092,INTERNAL://broker-1:19092
    volumes:
      - broker-1:/var/lib/kafka/data

  broker-2:
    <<: *broker
    hostname: broker-2
    ports:
      - 127.0.0.1:9192:9092
      - 127.0.0.1:8182:8082
    environment:
      <<: *broker-settings
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9192,INTERNAL://broker-2:19092
    volumes:
      - broker-2:/var/lib/kafka/data

  broker-3:
    <<: *broker
    hostname: broker-3
    ports:
      - 127.0.0.1:9292:9092
      - 127.0.0.1:8282:8082
    environment:
      <<: *broker-settings
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9292,INTERNAL://broker-3:19092
    volumes:
      - broker-3:/var/lib/kafka/data

  prometheus:
    image: ${PROMETHEUS_IMAGE:-docker.io/prom/prometheus:v3.5.0}
    ports:
      - 127.0.0.1:9090:9090
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../monitoring/alerts.yml:/etc/prometheus/alerts.yml:ro
      - prometheus:/prometheus

volumes:
  controller-1:
  controller-2:
  controller-3:
  broker-1:
  broker-2:
  broker-3:
  prometheus:
