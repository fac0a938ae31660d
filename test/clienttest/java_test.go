package clienttest

import (
	"strings"
	"testing"
)

// tool is a call of one of Kafka's command line tools, which are classes in Java.
type tool struct {
	class     string // below org.apache.kafka.tools
	arguments string
	code      int
	says      []string // each is part of what it prints
}

// One after the other, on one broker: what an operator does on the first day.
var tools = []tool{
	{"TopicCommand", "--create --topic orders --partitions 3 --config retention.ms=3600000", 0, []string{"Created topic orders."}},
	{"TopicCommand", "--create --topic orders", 1, []string{"already exists"}},
	{"TopicCommand", "--create --topic copies --replication-factor 4", 1, []string{"4 replicas asked for", "broker(s) registered"}},
	{"TopicCommand", "--alter --topic orders --partitions 4", 0, nil},
	{"TopicCommand", "--describe --topic orders", 0, []string{"PartitionCount: 4", "retention.ms=3600000", "Partition: 3\tLeader: "}},
	{"ConfigCommand", "--alter --entity-type topics --entity-name orders --add-config cleanup.policy=[compact,delete]", 0, []string{"Completed updating config"}},
	{"ConfigCommand", "--describe --entity-type topics --entity-name orders", 0, []string{"cleanup.policy=compact,delete", "DYNAMIC_TOPIC_CONFIG"}},
	{"VerifiableProducer", "--topic orders --max-messages 100 --value-prefix 1 --repeating-keys 10", 0, []string{`"sent":100,"acked":100`}},
	{"VerifiableConsumer", "--topic orders --group-id readers --max-messages 100 --reset-policy earliest", 0, []string{`"success":true`, "shutdown_complete"}},
	{"VerifiableConsumer", "--topic orders --group-id modern --max-messages 100 --reset-policy earliest --group-protocol consumer", 0, []string{`"success":true`, "shutdown_complete"}},
	{"GetOffsetShell", "--topic orders --time -2", 0, []string{"orders:0:0\norders:1:0\norders:2:0\norders:3:0"}},
	{"consumer.group.ConsumerGroupCommand", "--list --type", 0, []string{"Classic", "Consumer"}},
	{"consumer.group.ConsumerGroupCommand", "--describe --group readers", 0, []string{"orders"}},
	{"consumer.group.ConsumerGroupCommand", "--reset-offsets --group readers --topic orders:0 --to-earliest --execute", 0, []string{"readers"}},
	{"consumer.group.ConsumerGroupCommand", "--delete --group readers", 0, []string{"was successful"}},
	{"LogDirsCommand", "--describe --topic-list orders", 0, []string{`"partition":"orders-3"`}},
	{"ClusterTool", "cluster-id", 0, []string{"Cluster ID: "}},
	{"AclCommand", "--list", 1, []string{"no authorizer is configured"}},
	{"TopicCommand", "--delete --topic orders", 0, nil},
}

func TestKafkasCommandLineTools(t *testing.T) {
	if *rolling { // VerifiableProducer never retries
		runTools(t, tools, "--bootstrap-server", stableAddress(t, nil))
		return
	}
	runTools(t, tools, "--bootstrap-server", start(t).Address)
}

func runTools(t *testing.T, tools []tool, connection ...string) {
	for _, c := range tools {
		arguments := append(strings.Fields(c.arguments), connection...)
		ended := run(t, java("java", "org.apache.kafka.tools."+c.class), arguments...)
		c.check(t, ended.code, ended.output+ended.errors)
	}
}

func (c tool) check(t *testing.T, code int, said string) {
	if code != c.code {
		t.Errorf("%s %s: exit code %d, want %d\n%s", c.class, c.arguments, code, c.code, said)
	}
	for _, part := range c.says {
		if !strings.Contains(said, part) {
			t.Errorf("%s %s does not say %q:\n%s", c.class, c.arguments, part, said)
		}
	}
}

// KIP-848: the coordinator assigns. Older clients do not have it.
func TestJavaSharesPartitionsThatTheCoordinatorAssigns(t *testing.T) {
	broker := start(t)
	createTopic(t, broker, "shared")
	succeed(t, java("java", "Client"), "share-consumer", broker.Address, "shared", "readers")
}

// A word count needs a topic to repartition by word, and a compacted one that its state is
// restored from.
func TestKafkaStreamsCountsWordsAndRestoresItsState(t *testing.T) {
	broker := start(t)
	for _, version := range []string{"java", "java-2.8"} {
		t.Run(version, func(t *testing.T) {
			createTopic(t, broker, "lines-"+version)
			createTopic(t, broker, "counts-"+version)
			succeed(t, java(version, "WordCount"), broker.Address, "lines-"+version, "counts-"+version, "application-"+version, t.TempDir())
		})
	}
}
