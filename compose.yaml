# Three brokers. Clients on the host use localhost:19092; other containers use ringlog1:9092.
x-broker: &broker
  build: .
  restart: unless-stopped
  init: true # as process 1, a crashed broker would exit with 2, the status of invalid configuration
  stop_grace_period: 60s
  healthcheck:
    test: [CMD, ringlog, ready]
    interval: 5s
    retries: 12

x-settings: &settings
  RINGLOG_LISTENERS: INSIDE://:9092,OUTSIDE://:9094
  RINGLOG_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT
  RINGLOG_PEERS: ringlog1:9093,ringlog2:9093,ringlog3:9093
  RINGLOG_DEFAULT_REPLICATION_FACTOR: "3"
  RINGLOG_MIN_INSYNC_REPLICAS: "2"
  RINGLOG_MEMORY: 512MiB

services:
  ringlog1:
    <<: *broker
    environment:
      <<: *settings
      RINGLOG_NODE_ID: "1"
      RINGLOG_PEER_ADDR: ringlog1:9093
      RINGLOG_ADVERTISED_LISTENERS: INSIDE://ringlog1:9092,OUTSIDE://localhost:19092
    ports: ["127.0.0.1:19092:9094"]
    volumes: ["data1:/var/lib/ringlog"]
  ringlog2:
    <<: *broker
    environment:
      <<: *settings
      RINGLOG_NODE_ID: "2"
      RINGLOG_PEER_ADDR: ringlog2:9093
      RINGLOG_ADVERTISED_LISTENERS: INSIDE://ringlog2:9092,OUTSIDE://localhost:29092
    ports: ["127.0.0.1:29092:9094"]
    volumes: ["data2:/var/lib/ringlog"]
  ringlog3:
    <<: *broker
    environment:
      <<: *settings
      RINGLOG_NODE_ID: "3"
      RINGLOG_PEER_ADDR: ringlog3:9093
      RINGLOG_ADVERTISED_LISTENERS: INSIDE://ringlog3:9092,OUTSIDE://localhost:39092
    ports: ["127.0.0.1:39092:9094"]
    volumes: ["data3:/var/lib/ringlog"]

volumes:
  data1:
  data2:
  data3:
