package main

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/sizing"
	"ringlog/test/kit/ringlogtest"
)

func TestPlanPrecedenceAndOutputs(t *testing.T) {
	file, page := filepath.Join(t.TempDir(), "fleet.toml"), filepath.Join(t.TempDir(), "plan.html")
	if err := os.WriteFile(file, []byte("\ufeffrate = 5\r\n[hardware]\r\nnic = [\"1Gbps\", \"10Gbps\"]\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	requireAll(t, succeed(t, script{}, "", "plan", file, "--preset=1gbps", "--rate=1e6", "--explain", "--sensitivity", "--html", page),
		"128 brokers at 1 Gbps, each storing", "bound by network", "13 brokers at 10 Gbps", "per_day = ingest * 86400", "SENSITIVITY")
	if html, err := os.ReadFile(page); !strings.Contains(string(html), "<svg") {
		t.Errorf("the page has no plot: %v", err)
	}
}

func TestPlanIsShortUnlessAskedForDetails(t *testing.T) {
	if short := succeed(t, script{}, "", "plan", "--nic=1Gbps,10Gbps"); strings.Count(short, "\n") > 24 {
		t.Errorf("more than one screen:\n%s", short)
	}
	requireAll(t, succeed(t, script{}, "", "plan", "--details"), "BASIS", "Records at saturation")
}

func TestPlanForGivenBrokersKeepsItsJSONFields(t *testing.T) {
	var report struct{ Plans sizing.Plans }
	if err := json.Unmarshal([]byte(succeed(t, script{}, "", "plan", "--nodes=3", "--nic=1Gbps", "--json")), &report); err != nil {
		t.Fatal(err)
	}
	if p := report.Plans[0]; p.Brokers != 52 || *p.Capacity != (sizing.Capacity{Brokers: 3, Rate: 58750, Binding: "network"}) {
		t.Errorf("%g brokers, capacity %+v", p.Brokers, p.Capacity)
	}
}

func TestPlanHelpGroupsItsFlags(t *testing.T) {
	help := succeed(t, script{}, "", "plan", "--help")
	for first, heading := range planFlagGroups {
		_, rest, _ := strings.Cut(help, "\n"+cmp.Or(heading, "Flags")+":\n")
		group, _, _ := strings.Cut(rest, "\n\n")
		requireAll(t, group, "--"+first+" ")
	}
	for _, field := range sizing.Fields {
		requireAll(t, help, "\n      --"+field.Flag()+" ")
	}
}

func TestHotKeysAndObservedWorkload(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	s := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
	succeed(t, s, "", "topic", "create", "keys", "load", "-p", "4", "-c", "retention.ms=3600000")
	succeed(t, s, strings.Repeat("big:1\n", 9)+"\x1b:1\n", "produce", "keys", "--key-delimiter", ":", "--partition", "2")
	requireAll(t, succeed(t, s, "", "topic", "hot", "keys"), "hot partitions: 2\n", "4.00x", `big (90%), "\x1b" (10%)`)

	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Address), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	produce := func() bool {
		return client.ProduceSync(context.Background(), &kgo.Record{Topic: "load", Value: make([]byte, 2000)}).FirstErr() == nil
	}
	for range 20 {
		produce()
	}
	go func() {
		for produce() {
		}
	}()
	var report struct{ Plans sizing.Plans }
	if err := json.Unmarshal([]byte(succeed(t, s, "", "plan", "--brokers", broker.Address, "--window=3s", "--json")), &report); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]float64{"replicas": 1, "groups": 0, "partitions": 8, "retention": 3600, "record_bytes": 2070} {
		if got := report.Plans[0].Inputs[name].Value; math.Abs(got-want) > want/2 {
			t.Errorf("%s = %g, want about %g", name, got, want)
		}
	}
}
