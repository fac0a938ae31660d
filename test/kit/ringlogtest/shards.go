package ringlogtest

import "flag"

var shards = flag.String("shards", "", "run brokers with this many shards; in a cluster, {id} is the node id")

// ShardSettings returns the broker settings for the -shards flag.
func ShardSettings() []string {
	if *shards == "" {
		return nil
	}
	return []string{"shards=" + *shards}
}
