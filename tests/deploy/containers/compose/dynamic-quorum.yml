# A dynamic quorum as bitnami/kafka configures it: bootstrap servers and initial controllers instead of voters.
x-node: &node
  image: ${TRIMARAN_IMAGE}

x-settings: &settings
  KAFKA_KRAFT_CLUSTER_ID: q1Sh-9_ISia_zwGINzRvyQ
  KAFKA_INITIAL_CONTROLLERS: "1@kafka-1:9093:bPwZ3kq1RFGm0c8Yd2xTVA,2@kafka-2:9093:Hn5uJ7sKQ4a9LrE6iWoMfg,\
    3@kafka-3:9093:z8CvN2yBSdOe4tUj1gXp0Q"
  KAFKA_CFG_PROCESS_ROLES: broker,controller
  KAFKA_CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS: kafka-1:9093,kafka-2:9093,kafka-3:9093
  KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_CFG_INTER_BROKER_LISTENER_NAME: INTERNAL
  KAFKA_CFG_LISTENERS: INTERNAL://:19092,EXTERNAL://:9092,CONTROLLER://:9093
  KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_CFG_GROUP_INITIAL_REBALANCE_DELAY_MS: 0

services:
  kafka-1:
    <<: *node
    hostname: kafka-1
    ports: ["29092:9092"]
    volumes: ["kafka_1:/bitnami/kafka"]
    environment:
      <<: *settings
      KAFKA_CFG_NODE_ID: 1
      KAFKA_CFG_ADVERTISED_LISTENERS: INTERNAL://kafka-1:19092,EXTERNAL://localhost:29092
  kafka-2:
    <<: *node
    hostname: kafka-2
    ports: ["39092:9092"]
    volumes: ["kafka_2:/bitnami/kafka"]
    environment:
      <<: *settings
      KAFKA_CFG_NODE_ID: 2
      KAFKA_CFG_ADVERTISED_LISTENERS: INTERNAL://kafka-2:19092,EXTERNAL://localhost:39092
  kafka-3:
    <<: *node
    hostname: kafka-3
    ports: ["49092:9092"]
    volumes: ["kafka_3:/bitnami/kafka"]
    environment:
      <<: *settings
      KAFKA_CFG_NODE_ID: 3
      KAFKA_CFG_ADVERTISED_LISTENERS: INTERNAL://kafka-3:19092,EXTERNAL://localhost:49092

volumes:
  kafka_1:
  kafka_2:
  kafka_3:
