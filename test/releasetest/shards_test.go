package releasetest

import "testing"

// A release deals its logs round eight shards. This tree takes all of them onto its first shard, with the records that
// only the other shards' journals have. The release then takes them back.
func TestDataOfEightShardsOpensWhole(t *testing.T) {
	forEachUpgrade(t, func(t *testing.T, u upgrade) {
		before := installAt(t, u.old, "", "--set", "shards=8")
		after := installAt(t, u.current, before.DataDirectory, "--set", "shards=8")
		before.Restart()
		topics := before.createLoadTopics(8)
		for _, stopped := range []bool{false, true} {
			before.killUnderLoad(topics)
			if stopped {
				before.Restart()
				before.Stop()
			}
			after.Restart()
			after.expectRecords(topics)
			if inUse := after.Metric("ringlog_engine_shards_in_use"); inUse != 1 {
				t.Errorf("%v shards are in use after the upgrade", inUse)
			}
			after.killUnderLoad(topics)
			before.Restart()
			before.expectRecords(topics)
		}
	})
}
