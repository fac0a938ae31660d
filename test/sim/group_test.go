package sim

import (
	"ringlog/group"
	"ringlog/group/coord"
	"ringlog/replication"
)

// committer commits rising offsets of one group, and fetches them.
type committer struct {
	*history
	sent, done int64
}

// startGroup makes the partition a group coordinator's. It returns the last acknowledged commit.
func (h *history) startGroup() func() int64 {
	config := &group.Config{OffsetsRetentionMillis: 1 << 40, OffsetsCheckIntervalMillis: 1 << 30}
	h.newMachine = func(c *coordinator) coord.Machine { return group.New(config, c.view) }
	c := &committer{history: h}
	h.world.repeat(400*ms, c.commit)
	h.world.repeat(100*ms, c.fetch)
	return func() int64 { return c.done }
}

func (c *committer) commit() {
	c.sent++
	offset := c.sent
	c.toLeader(func(p *process) {
		if offset < c.sent || c.world.quiet {
			return // a late commit would rightly lower the offset
		}
		topic := group.OffsetCommitTopic{Topic: c.name, ID: c.topic, Partitions: []group.OffsetCommitPartition{{Offset: offset}}}
		request := &group.OffsetCommit{GroupID: "g", Generation: -1, RetentionMillis: -1, Topics: []group.OffsetCommitTopic{topic}}
		ask(p.coordinators[c.history], request, func(r *group.OffsetCommitted) {
			c.world.must(r.Topics[0].Partitions[0].Err)
			c.done = max(c.done, offset)
		})
	})
}

func (c *committer) fetch() {
	want := c.done
	check := func(r *group.OffsetsFetched) {
		if want > 0 && (len(r.Topics) == 0 || r.Topics[0].Partitions[0].Offset < want) {
			c.world.violate(groupOffsets, "fetched %+v after the commit of %d", r.Topics, want)
		}
	}
	c.toLeader(func(p *process) {
		p.await(c.history, replication.Wait{Ticket: p.nodeOf(c.history).Ticket()}, func(ok bool) {
			if ok {
				ask(p.coordinators[c.history], &group.OffsetFetchGroup{GroupID: "g", MemberEpoch: -1, All: true}, check)
			}
		})
	})
}
