package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/admin/unlisted"
	"ringlog/meta"
)

func TestAdoptionOfALogThatCannotBeOpenedSucceedsWithAWarning(t *testing.T) {
	t.Parallel()
	dir, id := t.TempDir(), meta.LogID{7}.String()
	s := start(t, testConfig(t, dir))
	mustSucceed(t, os.WriteFile(filepath.Join(LogsDirectory(dir), id), nil, 0o600))
	listed := unlisted.Response{Logs: []unlisted.Log{{ID: id, Topic: "orders", Broker: s.config.nodeID, EndOffset: 1}}}
	response, err := (&unlistedLogs{server: s}).adopt(t.Context(), unlisted.Request{Op: unlisted.OpAdopt, Topic: "orders"}, listed)
	mustSucceed(t, err)
	if response.Topic != "orders" || !strings.Contains(strings.Join(response.Warnings, "\n"), "offline or still opening") {
		t.Errorf("%+v", response)
	}
}
