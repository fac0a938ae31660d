package servertest

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"ringlog/internal/base/porttest"
	"ringlog/server"
)

// configure reserves the ports and directories of each node until the test ends.
func configure(t testing.TB, options Options) ([]server.Config, error) {
	t.Helper()
	if options.Nodes < 1 {
		return nil, fmt.Errorf("cannot start %d nodes", options.Nodes)
	}
	address := func() string { return fmt.Sprint("127.0.0.1:", porttest.Take(t, 1)[0]) }
	configs := make([]server.Config, options.Nodes)
	var peers []string
	for i := range configs {
		configs[i] = server.Config{
			DataDir: t.TempDir(), KafkaAddr: address(), NativeAddr: address(), AdminAddr: server.AdminOff,
			MemoryBytes: 128 << 20, JournalBytes: 8 << 20, Shards: 1, NetworkLoops: 1, DiskFreeBytesMin: server.DiskFreeOff,
			Frontends: options.Frontends, Logger: options.Logger.With("test_node", i+1),
			Broker: map[string]string{
				"node.id":                                  strconv.Itoa(i + 1),
				"group.initial.rebalance.delay.ms":         "0",
				"group.streams.initial.rebalance.delay.ms": "0",
				"offsets.topic.num.partitions":             "1",
				"transaction.state.log.num.partitions":     "1",
			},
		}
		if options.Nodes > 1 {
			peers = append(peers, fmt.Sprintf("%d@%s", i+1, address()))
		}
	}
	for i := range configs {
		configs[i].Cluster.Peers = strings.Join(peers, ",")
		if err := applySettings(&configs[i], options.Settings); err != nil {
			return nil, err
		}
		configs[i].EnsureDefaults()
	}
	return configs, nil
}

func applySettings(c *server.Config, settings map[string]string) error {
	assigned := func() []string {
		return []string{c.Broker["node.id"], c.Broker["broker.id"], c.DataDir, c.KafkaAddr, c.NativeAddr, c.Cluster.Peers, c.Cluster.PeerAddr}
	}
	before := assigned()
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		if err := c.Set(name, strings.ReplaceAll(settings[name], "{id}", c.Broker["node.id"])); err != nil {
			return err
		}
		if !slices.Equal(assigned(), before) {
			return fmt.Errorf("cannot set %s: Start assigns it to each node", name)
		}
	}
	return nil
}
