package releasetest

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"ringlog/test/kit/testenv"
)

// A standalone broker accepts a gap without raising its feature level.
func TestOlderReleaseServesALogWithAGap(t *testing.T) {
	testenv.SoakOnly(t)
	forEachUpgrade(t, func(t *testing.T, u upgrade) {
		before := installAt(t, u.old, "", "--set", small[1])
		after := installAt(t, u.current, before.DataDirectory, "--set", small[1])
		before.Restart()
		before.client("", "topic create orders -p 1")
		for _, value := range []string{"first", "corrupt", "last"} {
			before.client(value+"\n", "produce orders")
		}
		before.Stop()
		segments, err := filepath.Glob(filepath.Join(before.DataDirectory, "logs", "*", "*.log"))
		must(t, err)
		for _, file := range segments {
			content, err := os.ReadFile(file)
			must(t, err)
			must(t, os.WriteFile(file, bytes.Replace(content, []byte("corrupt"), []byte("CORRUPT"), 1), 0o600))
		}
		after.Restart()
		_, _ = after.tryClient("", "consume orders --until end")
		after.awaitOutput("topic accept-gap orders -p 0 --yes", true, "Gave up 1 offset")
		after.Kill()
		before.Restart()
		before.client("new\n", "produce orders")
		before.awaitOutput("consume orders --until end", true, "first\nlast\nnew\n")
	})
}
