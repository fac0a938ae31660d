package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/server/internal/nodedir"
)

func TestNewestLabelNamesTheCluster(t *testing.T) {
	restored, current := probe{label: &diskLabel{run: 2, clusterID: "old"}}, probe{label: &diskLabel{run: 5, clusterID: "new"}}
	for _, listed := range [][]probe{{{}, restored, current}, {current, restored, {}}} {
		if got := clusterOfDisks(listed); got != "new" {
			t.Errorf("got %q", got)
		}
	}
}

func TestInterruptedFormattingKeepsTheBootstrapUser(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	dir := filepath.Join(root, "a")
	config := disksConfig(t, "log.dirs="+dir+","+filepath.Join(root, "b"))
	stop(t, start(t, config))
	text, err := nodedir.ReadSmall(filepath.Join(dir, nodedir.Properties))
	mustSucceed(t, err)
	mustSucceed(t, nodedir.ReplaceFile(dir, nodedir.Properties, strings.Replace(text, "state=formatted", "state=formatting", 1)))
	mustSucceed(t, os.Remove(filepath.Join(dir, "metadata.db")))

	mustSucceed(t, applySettings(&config, "ringlog.bootstrap.user=admin:first"))
	if len(start(t, config).broker.Image().Access().Credentials) == 0 {
		t.Error("the user was not created")
	}
}
