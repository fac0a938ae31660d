package clienttest

import (
	"encoding/json"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/clientadmin"
	"ringlog/broker/clientmetrics"
	"ringlog/test/kit/ringlogtest"
)

const lingeringLibrdkafka = `
import sys, time, confluent_kafka
producer = confluent_kafka.Producer({"bootstrap.servers": sys.argv[1], "client.id": "librdkafka", "linger.ms": 500})
for n in range(3600):
    producer.produce("orders", b"v" * 100, partition=n % 4)
    producer.poll(0)
    time.sleep(0.05)
`

func runInBackground(t *testing.T, program []string, arguments ...string) {
	command := exec.CommandContext(t.Context(), "./"+program[0], slices.Concat(program[1:], arguments)...)
	command.Dir, command.Stderr = *installed, t.Output()
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = command.Wait() }) // killed by the context
}

func ringlogOutput(t testing.TB, address, arguments string) []byte {
	output, err := exec.Command(ringlogtest.Binary(t), append(strings.Fields(arguments), "--brokers", address)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", arguments, err, output)
	}
	return output
}

// pushingClients returns them by client id.
func pushingClients(t testing.TB, address string) map[string]clientmetrics.Client {
	var result clientadmin.Result
	if err := json.Unmarshal(ringlogOutput(t, address, "clients --json"), &result); err != nil {
		t.Fatal(err)
	}
	pushing := map[string]clientmetrics.Client{}
	for _, c := range result.Clients {
		if c.Reported != nil {
			pushing[c.ClientID] = c
		}
	}
	return pushing
}

func TestClientsPushMetrics(t *testing.T) {
	python, producer := []string{"python/bin/python"}, java("java", "org.apache.kafka.tools.ProducerPerformance")
	requireClient(t, python)
	requireClient(t, producer)
	address := ringlogtest.StartCluster(t, 3).Brokers()[0]
	ringlogOutput(t, address, "topic create orders --partitions 4")
	ringlogOutput(t, address, "clients subscribe --interval 1s")
	runInBackground(t, python, "-c", lingeringLibrdkafka, address)
	runInBackground(t, producer, strings.Fields(`--topic orders --num-records 3600 --throughput 20 --record-size 1000
		--command-property client.id=java linger.ms=500 bootstrap.servers=`+address)...)
	franz, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ClientID("franz-go"))
	if err != nil {
		t.Fatal(err)
	}
	defer franz.Close()
	complete := func(c clientmetrics.Client, software string) bool {
		f := c.Figures()
		return strings.Contains(c.Software, software) && c.Version != "" && len(c.Brokers) == 3 &&
			!slices.Contains([]*float64{f.BatchBytes, f.QueueSeconds, f.RequestSeconds, f.BrokerSeconds}, nil)
	}
	for deadline := time.Now().Add(patience); ; <-time.After(time.Second) {
		franz.Produce(t.Context(), &kgo.Record{Topic: "orders"}, nil)
		c := pushingClients(t, address)
		if complete(c["java"], "java") && c["java"].Reported.RetryRate != nil && *c["java"].Reported.QueueSeconds > 0.1 &&
			complete(c["librdkafka"], "confluent") && c["franz-go"].Figures().RequestSeconds != nil {
			break
		}
		if time.Now().After(deadline) {
			t.Error("some metrics are missing")
			break
		}
	}
	t.Logf("\n%s", ringlogOutput(t, address, "clients"))
}

func TestKafkasToolsManageSubscriptions(t *testing.T) {
	runTools(t, []tool{
		{"ClientMetricsCommand", "--alter --name billing --metrics org.apache.kafka.producer. --interval 5000 --match client_id=billing-.*", 0, []string{"Altered"}},
		{"ConfigCommand", "--alter --entity-type client-metrics --entity-name billing --add-config interval.ms=7000", 0, []string{"Completed"}},
		{"ClientMetricsCommand", "--describe", 0, []string{"interval.ms=7000", "match=client_id=billing-.*"}},
		{"ClientMetricsCommand", "--delete --name billing", 0, []string{"Deleted"}},
		{"ConfigCommand", "--describe --entity-type client-metrics --entity-name billing", 0, []string{"doesn't exist"}},
	}, "--bootstrap-server", start(t).Address)
}
