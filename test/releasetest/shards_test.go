package releasetest

import "testing"

// A release deals its logs round eight shards. This tree takes all of them onto its first shard, with the records that
// only the other shards' journals have. The release then takes them back.
func TestDataOfEightShardsOpensWhole(t *testing.T) {
	forEachUpgrade(t, func(t *testing.T, u upgrade) {
		before := installAt(t, u.old, "", "--set", "shards=8")
		after := installAt(t, u.current, before.DataDirectory, "--set", "shards=8")
		before.Restart()
		before.client("", "topic create durable -p 8")
		before.client("", "topic create relaxed -p 8 -c flush.messages=1000000")
		for _, stopped := range []bool{false, true} {
			acknowledged := before.killUnderLoad()
			if stopped {
				before.Restart()
				before.Stop()
			}
			after.Restart()
			after.expectRecords(acknowledged)
			if inUse := after.Metric("ringlog_engine_shards_in_use"); inUse != 1 {
				t.Errorf("%v shards are in use after the upgrade", inUse)
			}
			acknowledged = append(acknowledged, after.killUnderLoad()...)
			before.Restart()
			before.expectRecords(acknowledged)
		}
	})
}
