package clienttest

import (
	"os/exec"
	"strings"
	"testing"

	"ringlog/test/kit/ringlogtest"
)

// Each program writes the numbers 0 to 99 and works on them with two share consumers. It rejects multiples of 10,
// releases the numbers that end in 1 once, and accepts the others.
func TestShareConsumersOnThreeNodes(t *testing.T) {
	programs := map[string][]string{"java": java("java", "Queue"), "confluent-kafka": {"python/bin/python", "python/confluent_queue.py"}}
	requireClient(t, programs["java"])
	address := ringlogtest.StartCluster(t, 3, "group.share.min.heartbeat.interval.ms=500", "group.share.heartbeat.interval.ms=500").Nodes[0].Kafka
	for name, program := range programs {
		t.Run(name, func(t *testing.T) {
			ringlog := func(line string) string {
				output, err := exec.Command(ringlogtest.Binary(t), append(strings.Fields(strings.ReplaceAll(line, "NAME", name)), "--brokers", address)...).CombinedOutput()
				if err != nil {
					t.Fatalf("%s: %v\n%s", line, err, output)
				}
				return strings.Join(strings.Fields(string(output)), " ")
			}
			ringlog("topic create NAME --partitions 3")
			ringlog("topic create dlq.NAME --config errors.deadletterqueue.group.enable=true")
			ringlog("config set group NAME share.auto.offset.reset=earliest ringlog.share.retry.backoff.ms=100 errors.deadletterqueue.topic.name=dlq.NAME")
			succeed(t, program, address, name, name)
			if left := ringlog("consume NAME --queue NAME --until end"); left != "" {
				t.Errorf("the queue delivers again: %s", left)
			}
			if letters := strings.Count(ringlog("consume dlq.NAME --until end --json"), "Offset rejected by client."); letters != 10 {
				t.Errorf("%d dead letters, want 10", letters)
			}
		})
	}
	const class = "consumer.group.ShareGroupCommand"
	runTools(t, []tool{
		{class, "--list --state", 0, []string{"java", "Empty"}},
		{class, "--describe --group java --state", 0, []string{"Empty"}},
		{class, "--reset-offsets --group java --topic java --to-earliest --execute", 0, []string{"NEW-OFFSET"}},
		{class, "--describe --group java", 0, []string{"START-OFFSET", "LAG", " 34"}},
		{"ShareConsumerPerformance", "--topic java --group java --num-records 100 --timeout 120000", 0, []string{", 100, "}},
		{class, "--delete-offsets --group java --topic java", 0, []string{"Successful"}},
		{class, "--delete --group java", 0, []string{"was successful"}},
	}, "--bootstrap-server", address)
}
