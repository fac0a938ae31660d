package releasetest

import (
	"fmt"
	"strings"
)

// populateMirror copies three records and a group's offset.
func (in operator) populateMirror(source operator) {
	source.client("", "topic create remote")
	source.client("a:1\nb:2\nc:3\n", "produce remote -k : -H h=v")
	source.client("", "group reset readers --topic remote --to 2 --execute")
	in.client("", "mirror create east --topics remote --groups readers --interval 1s --replication-factor 3 --source "+source.brokers)
	in.awaitMirror(3)
	in.awaitOutput("group describe readers --json", true, `"committed": 2`)
}

// awaitMirror waits until the mirror is in contact with its source and has copied it up to the offset.
func (in operator) awaitMirror(end int64) {
	in.t.Helper()
	type partition struct {
		State string
		End   int64
		Lost  int64 `json:"lost_records"`
	}
	awaitCommand(in.t, "the mirror", func() error {
		mirror := decode[struct {
			Mirrors []struct {
				Topics []struct{ Partitions []partition }
			}
		}](in, "mirror status east --partitions")
		if got, want := fmt.Sprint(mirror), fmt.Sprintf("{[{[{[{mirroring %d 0}]}]}]}", end); got != want {
			return fmt.Errorf("it is at %s, want %s", got, want)
		}
		return nil
	})
}

// resumeMirror checks that the copy is read-only, continues at its end, and can be promoted.
func (in operator) resumeMirror(source operator) {
	if _, err := in.tryClient("local\n", "produce remote"); err == nil || !strings.Contains(err.Error(), "east") {
		in.t.Errorf("a produce to the copy: %v", err)
	}
	source.client("4\n", "produce remote")
	source.client("", "group reset readers --topic remote --to 4 --execute")
	in.awaitMirror(4)
	in.client("", "mirror promote east")
	in.awaitOutput("group describe readers --json", true, `"committed": 4`)
	in.client("5\n", "produce remote")
	if got := in.client("", `consume remote --until end --format %o=%v,`); got != "0=1,1=2,2=3,3=4,4=5," {
		in.t.Errorf("the promoted topic holds %s", got)
	}
}
