package engine

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"ringlog/engine/segment"
	"ringlog/internal/base/badblocks"
)

func (r *rig) putFile(name string, content []byte) {
	r.Helper()
	if err := os.WriteFile(filepath.Join(r.root, name), content, 0o600); err != nil {
		r.Fatal(err)
	}
}

func TestZeroedLastCommitLeavesTheLogUnproven(t *testing.T) {
	for _, journalBytes := range []int64{JournalBytesMin, 0} {
		t.Run(fmt.Sprint("journal ", journalBytes), func(t *testing.T) {
			r := journaledRig(t)
			r.close()
			r.tune = func(o *Options) { o.JournalBytes = journalBytes }
			r.start()
			r.open()
			r.produce(batchOf(1, 1, 100, r.millis))
			name, from := r.log.active.path(), int(r.log.next.position)-50
			if journalBytes > 0 {
				name, from = segment.JournalName(0), segment.RingHeadBytes
			}
			r.crash()
			content, err := os.ReadFile(filepath.Join(r.root, name))
			if err != nil || len(bytes.Trim(content[from:], "\x00")) == 0 {
				t.Fatalf("%s lacks the commit: %v", name, err)
			}
			clear(content[from:])
			r.putFile(name, content)
			r.putFile(badblocks.MarkName, nil)
			r.expectUnproven(true)
			r.expectUnproven(true)
			r.putFile(AcceptEndsName, nil)
			r.expectUnproven(false)
		})
	}
}

func TestRepairAfterACleanShutdownLeavesLogsInService(t *testing.T) {
	r := journaledRig(t)
	r.produce(batchOf(1, 1, 100, r.millis))
	r.close()
	r.putFile(badblocks.MarkName, nil)
	r.expectUnproven(false)
}
