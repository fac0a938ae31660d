package server

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/engine/segment"
	"ringlog/raftctl"
)

func TestBrokerNoticesRemovedFiles(t *testing.T) {
	t.Parallel()
	for name, remove := range map[string]func(logs string) error{
		"segment": func(logs string) error {
			segments, err := filepath.Glob(filepath.Join(logs, "*", "*"+segment.LogSuffix))
			return errors.Join(err, os.Remove(segments[0]))
		},
		"directory of the logs": func(logs string) error { return os.Rename(logs, logs+".away") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			s, err := Start(t.Context(), testConfig(t, dir))
			mustSucceed(t, err)
			defer func() { _ = s.Shutdown(context.Background()) }() // it may report the failure
			_, err = kadm.NewClient(client(t, s)).CreateTopic(t.Context(), 1, 1, nil, "orders")
			mustSucceed(t, err)
			mustSucceed(t, remove(LogsDirectory(dir)))
			for s.health(t.Context()).Healthy && tick(t.Context()) {
			}
			if m := s.engine.Metrics(); m.PoisonedLogs == 0 && len(s.disks.offlineDisks()) == 0 {
				t.Errorf("the broker is %q", s.health(t.Context()).Sentence)
			}
		})
	}
}

func TestBrokerStopsIfItsMetadataIsReplaced(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, err := Start(t.Context(), testConfig(t, dir))
	mustSucceed(t, err)
	defer func() { _ = s.Shutdown(context.Background()) }() // it may report the failure
	path := raftctl.Path(dir)
	mustSucceed(t, errors.Join(raftctl.KeepCopy(dir, path+"~"), os.Rename(path+"~", path)))
	if err := <-s.Failed(); !errors.Is(err, raftctl.ErrFileChanged) {
		t.Errorf("got %v", err)
	}
}
