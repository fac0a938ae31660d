package releasetest

import (
	"fmt"
	"strings"
	"testing"
)

// A release moves logs without updating ringlog.locations, which the next upgrade finds outdated.
func TestMovesBetweenDisksSurviveARollback(t *testing.T) {
	forEachUpgrade(t, func(t *testing.T, u upgrade) {
		dirs := twoDisks(t.TempDir())
		before, after := installAt(t, u.old, dirs), installAt(t, u.current, dirs)
		var written string
		for i, in := range []installation{before, after, before, after} {
			if in.Restart(); i == 0 {
				in.client("", "topic create orders")
			}
			in.client(fmt.Sprintln(i), "produce orders")
			in.client("", "disk move orders --to "+strings.Split(dirs, ",")[i%2])
			written += fmt.Sprintln(i)
			in.awaitOutput("consume orders --until end", true, written)
			in.awaitOutput("cluster status", true, "healthy")
			in.Kill()
		}
	})
}
