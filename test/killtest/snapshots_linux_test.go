package killtest

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/test/kit/faultfs"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

func TestSnapshotInEveryDirectory(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	fs := faultfs.New(t)
	visits, dir := fs.ShowSnapshots(), filepath.Join(fs.Path, "data")
	broker := ringlogtest.Start(t, ringlogtest.Options{DataDirectory: dir, Flags: []string{"--set", "log.segment.delete.delay.ms=0", "--set", "ringlog.journal.bytes=4MiB"}})
	client := newClient(t, broker.Address)
	for _, topic := range []string{"kept", "deleted"} {
		if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, topic); err != nil {
			t.Fatal(err)
		}
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	broker.Kill() // the next startup fsyncs every file
	broker.Restart()
	(&victims{t: t, admin: kadm.NewClient(client), address: broker.Address}).delete("deleted")
	await(t, "the deleted log is removed", func() bool {
		logs, err := filepath.Glob(filepath.Join(dir, "logs", strings.Repeat("[0-9a-f]", 32)+"*"))
		return err == nil && len(logs) == 1
	})
	broker.Stop()
	output, err := exec.CommandContext(t.Context(), ringlogtest.Binary(t), "dump", "--verify", "--data-dir", dir).CombinedOutput()
	if err != nil || strings.Contains(string(output), ".snapshot") {
		t.Errorf("dump: %v: %s", err, output)
	}
	if n := visits(); n > 0 {
		t.Errorf("a .snapshot was opened %d times", n)
	}
}
