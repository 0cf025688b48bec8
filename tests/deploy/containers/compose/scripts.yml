# Kafka's scripts, under the paths of the different images, in a health check and in a service that prepares the cluster.
services:
  broker:
    image: ${TRIMARAN_IMAGE}
    hostname: broker
    ports: ["9092:9092"]
    environment:
      CLUSTER_ID: q1Sh-9_ISia_zwGINzRvyQ
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@broker:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
      KAFKA_LISTENERS: INTERNAL://:19092,EXTERNAL://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://broker:19092,EXTERNAL://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,EXTERNAL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_SASL_ENABLED_MECHANISMS: SCRAM-SHA-256
      KAFKA_LISTENER_NAME_EXTERNAL_SCRAM___SHA___256_SASL_JAAS_CONFIG:
        org.apache.kafka.common.security.scram.ScramLoginModule required;
      KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false"
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
    healthcheck:
      test: >-
        /usr/bin/kafka-broker-api-versions --bootstrap-server localhost:19092
        && /opt/kafka/bin/kafka-cluster.sh cluster-id --bootstrap-server localhost:19092
        && kafka-topics.sh --list --bootstrap-server localhost:19092
      interval: 5s
      retries: 20

  setup:
    image: ${TRIMARAN_IMAGE}
    depends_on: [broker]
    command:
      - bash
      - -ec
      - |
        cub kafka-ready -b broker:19092 1 120
        kafka-configs --bootstrap-server broker:19092 --alter --entity-type users --entity-name alice \
          --add-config 'SCRAM-SHA-256=[iterations=4096,password=alice-secret]'
        kafka-topics --bootstrap-server broker:19092 --create --if-not-exists --topic orders --partitions 3 --replication-factor 1
        printf 'first\nsecond\n' | kafka-console-producer --bootstrap-server broker:19092 --topic orders
