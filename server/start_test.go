package server

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"ringlog/test/kit/testenv"
)

// Whichever step a startup ends after, the next one must still know that a disk lacks records. Otherwise it would serve
// the older log, or create an empty one, and reuse acknowledged offsets.
func TestStartupIsInterruptedAfterEachStep(t *testing.T) {
	const dirs = "log.dirs=a,b"
	for name, damage := range map[string]func(t *testing.T){
		"an older copy": func(t *testing.T) { mountOlderCopy(t, "b", dirs) },
		"a replacement": func(t *testing.T) {
			unmount(t, "b")
			mustSucceed(t, MarkDiskReplaced("b"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			newMovingNode(t, dirs)
			damage(t)
			saved, interruption := t.TempDir(), errors.New("interrupted")
			mustSucceed(t, os.CopyFS(saved, os.DirFS(".")))
			// The quick run counts back from the last step, because the late ones erase the evidence.
			for left, done := 0, false; !done && !t.Failed(); left += testenv.Volume(7, 1) {
				t.Run(fmt.Sprint(left, " steps left"), func(t *testing.T) {
					for _, dir := range []string{"a", "b"} {
						mustSucceed(t, errors.Join(os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(filepath.Join(saved, dir)))))
					}
					config := disksConfig(t, dirs)
					config.EnsureDefaults()
					s, err := prepareServer(t.Context(), config)
					mustSucceed(t, err)
					steps := s.startupSteps()
					steps = steps[:max(len(steps)-left, 0)]
					for _, step := range steps {
						mustSucceed(t, step(t.Context()))
					}
					if err := s.abandonStart(t.Context(), interruption); err.Error() != interruption.Error() {
						t.Fatal(err)
					}
					done = len(steps) == 0
					s = start(t, disksConfig(t, dirs))
					expectEnds(t, s, "t", "1 offline")
					stop(t, s)
				})
			}
		})
	}
}
