package engine

import (
	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/engine/segment"
)

// survey is what the merge of the commit journal has seen of a log's directory. Nobody writes there between the
// merge and the log's opening, which so need not read it a second time: of ten thousand logs that is a list
// and a small file each.
type survey struct {
	manifest *segment.Manifest
	bytes    int64 // size of log.meta
	digest   digest
	entries  []disk.Entry
}

// giveSurveys hands what is known to the shards that will open the logs.
func (b *boot) giveSurveys(merged []*logReplay) {
	b.surveys = make([]map[LogID]*survey, len(b.volume.shards))
	for n := range b.surveys {
		b.surveys[n] = make(map[LogID]*survey)
	}
	for _, g := range merged {
		if g.survey != nil {
			shard, _ := b.volume.placement.of(g.id)
			b.surveys[shard][g.id] = g.survey
		}
	}
}

// survey says what opening the log will find, or nil when the merge has changed more than the last segment.
func (r *recovery) survey() *survey {
	l := r.log
	if r.changed || r.dropped || r.missing != nil {
		return nil
	}
	for i := range r.entries {
		if e := &r.entries[i]; e.Name == l.active.name {
			e.Bytes = max(e.Bytes, l.active.prepared)
		}
	}
	return &survey{manifest: r.manifest, bytes: l.meta.bytes, digest: l.meta.digest, entries: r.entries}
}

// takeSurvey returns what is known of a log that is about to be opened, or nil. It is good for one try: a
// second one looks at the disk.
func (s *shard) takeSurvey(id LogID) *survey {
	known := s.surveys[id]
	delete(s.surveys, id)
	return known
}

// lastBlock returns the bytes from the begin of the block that position lies in up to position, if the last walk has read them from
// f; else nil. They are the walker's.
func (w *walker) lastBlock(f *segmentFile, position int64) []byte {
	start := plan.RoundDown(position)
	if view := w.view(start); w.file == f && int64(len(view)) >= position-start {
		return view[:position-start]
	}
	return nil
}
