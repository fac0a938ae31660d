package ringlogtest

import (
	"flag"
	"strings"
)

var shards = flag.String("shards", "", "run with this many shards, between which logs keep moving; a list such as 8,1,4 changes "+
	"the count at each restart of a single broker; in a cluster, {id} is the node id")

// ShardCount returns the -shards flag's count for the startup with that number, or "" without the flag.
func ShardCount(startup int) string {
	counts := strings.Split(*shards, ",")
	return counts[startup%len(counts)]
}

// ShardSettings returns the broker settings for the -shards flag.
func ShardSettings() []string { return shardSettings(0) }

func shardSettings(startup int) []string {
	if *shards == "" {
		return nil
	}
	return []string{"shards=" + ShardCount(startup), "ringlog.shard.placement=random"}
}
