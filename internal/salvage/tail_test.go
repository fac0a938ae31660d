package salvage

import (
	"os"
	"path/filepath"
	"testing"

	"ringlog/engine"
	"ringlog/engine/segment"
	"ringlog/meta"
)

func TestTornTailBecomesAnEntry(t *testing.T) {
	r := newRig(t)
	l := r.newLog(1, "1111 11")
	l.corrupt(l.directory, 0, 1, inLength)
	tail := engine.TornTail{Log: engine.LogID(l.id), Directory: filepath.Join(r.disks[0].Directory, l.id.String()), Offset: 1, Position: int64(len(l.batches[0])),
		Files: []string{segment.FileName(0, segment.LogSuffix), segment.FileName(4, segment.LogSuffix)}}
	r.check(os.Rename(l.directory, tail.Directory))
	r.check(KeepTail(tail))
	r.check(os.Remove(segmentPath(tail.Directory, 4))) // recovery is killed while it erases the tail
	r.check(KeepTail(tail))
	r.restart()
	for _, verdict := range []TailVerdict{TailUndecided, TailSetAside, TailSetAside} {
		r.SettleTails(t.Context(), func(log meta.LogID) (Request, TailVerdict) { return Request{TopicID: meta.TopicID(log)}, verdict })
	}
	r.equal("entries", r.state(), "1")
	r.equal("content", r.content(r.Report().Entries[0].ID), "2 3 4 5")
	left, err := os.ReadDir(filepath.Join(r.disks[0].Directory, tailsName))
	r.check(err)
	r.equal("tails", len(left), 0)
}
