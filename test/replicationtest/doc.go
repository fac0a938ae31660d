// Package replicationtest tests replication with real broker processes and a real Kafka client.
package replicationtest
