package server

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/base/affinity"
)

func TestBrokerPinsOnlyShardsAndLoops(t *testing.T) {
	all, _ := affinity.ThreadCPUs(0)
	config := testConfig(t, t.TempDir())
	config.CPUAffinity, config.Shards, config.NetworkLoops = all[:1].String(), 2, 1
	s := start(t, config)
	if err := client(t, s, kgo.AllowAutoTopicCreation()).ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	consume(t, s, "t", 1)
	pinned := map[string]bool{"shard-0": false, "shard-1": false, "loop-0": false}
	tasks, _ := os.ReadDir("/proc/self/task")
	for _, task := range tasks {
		comm, _ := os.ReadFile("/proc/self/task/" + task.Name() + "/comm")
		name := strings.TrimSpace(string(comm))
		thread, _ := strconv.Atoi(task.Name())
		cpus, err := affinity.ThreadCPUs(thread)
		if found, wanted := pinned[name]; wanted {
			pinned[name] = found || cpus.String() == config.CPUAffinity // a worker starts with its shard's name
		} else if err == nil && !strings.HasPrefix(name, "iou-") && len(cpus) != len(all) {
			t.Errorf("thread %s has CPU %s, want %s", name, cpus, all)
		}
	}
	for name, found := range pinned {
		if !found {
			t.Errorf("%s is not pinned", name)
		}
	}
}
