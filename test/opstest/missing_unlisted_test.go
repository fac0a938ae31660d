package opstest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/salvageadmin"
	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/test/kit/testenv"
)

// startWithUnlistedLog returns a node with a recorded unlisted log on the last of its disks.
func startWithUnlistedLog(t *testing.T, disks int) (s *site, n *devcluster.Node, dir string) {
	testenv.SoakOnly(t)
	t.Parallel()
	s = newSite(t, "ringlog.disk.free.min.bytes=0")
	n = s.Nodes[2]
	dirs := []string{n.DataDir, n.DataDir + "b"}[:disks]
	dir = dirs[disks-1]
	setDisks(n, dirs...)
	must(t, s.Start(t.Context()))
	s.run("topic create orders -p 1", "")
	s.run(fmt.Sprintf("disk move orders --to %s --broker %d", dir, n.ID), "")
	s.fill("orders", 3, 1)
	must(t, n.Stop())
	log := filepath.Dir(segmentFiles(t, "orders", dir)[0])
	must(t, os.CopyFS(filepath.Join(dir, "logs", strings.Repeat("ab", 16)), os.DirFS(log)))
	must(t, n.Start(t.Context()))
	s.awaitRemedy("logs-unlisted", "")
	must(t, devcluster.Await(t.Context(), "the salvage record", func(context.Context) error {
		stored, err := raftctl.InspectCopy(raftctl.Path(n.DataDir))
		if err == nil && !slices.ContainsFunc(stored.Entries, func(e raftctl.InspectedEntry) bool {
			_, records := e.Command.(meta.RecordSalvage)
			return records
		}) {
			return errors.New("the metadata has none")
		}
		return err
	}))
	return s, n, dir
}

func TestUnlistedLogsOfAReplacedDirectoryAreReported(t *testing.T) {
	s, n, _ := startWithUnlistedLog(t, 1)
	must(t, n.Stop())
	s.unmount(n)
	must(t, n.Start(t.Context()))
	s.awaitRemedy("salvage-lost", "start its node with it")
	s.run("salvage list", "unlisted log  -")
	s.fails(s.argv("salvage export --all"), "(unlisted log) is missing")
	s.fails(s.argv("salvage replay --all"), "start its node with it")

	text := func(response *http.Response, err error) string {
		must(t, err)
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		must(t, err)
		return string(body)
	}
	console, id := "http://"+s.Nodes[0].Admin, runJSON[salvageadmin.Listing](s, "salvage list").Evicted[0].ID
	if page := text(http.Get(console + "/ui/salvage")); !strings.Contains(page, ">unlisted log<") || !strings.Contains(page, ">Drop<") || strings.Contains(page, "0..-1") {
		t.Errorf("the console shows:\n%s", page)
	}
	for _, step := range []struct{ confirm, want string }{{"", "to confirm"}, {id, `"operation"`}} {
		if got := text(http.PostForm(console+"/v1/console/drop-salvage", url.Values{"topic": {""}, "id": {id}, "confirm": {step.confirm}})); !strings.Contains(got, step.want) {
			t.Fatalf("a drop confirmed with %q: %s", step.confirm, got)
		}
	}
	s.eventually("cluster status", "is healthy")
}

func TestUnlistedLogsOfAReplacedDiskAreReported(t *testing.T) {
	t.Parallel()
	for name, live := range map[string]bool{"live": true, "stopped": false} {
		t.Run(name, func(t *testing.T) {
			s, n, dir := startWithUnlistedLog(t, 2)
			if !live {
				must(t, n.Stop())
			}
			if unmount(t, dir); live {
				s.eventually("cluster status --json", "disk-offline")
			}
			if output, err := s.exec([]string{n.Argv[0], "disk", "replace", dir}); err != nil {
				t.Fatalf("%v: %s", err, output)
			}
			n.Kill()
			must(t, n.Start(t.Context()))
			s.awaitRemedy("salvage-lost", "start its node with it")
			s.run("salvage drop --all --execute", "were dropped")
			s.eventually("cluster status", "is healthy")
		})
	}
}

func TestDroppedUnlistedLogsAreNotMissing(t *testing.T) {
	s, n, _ := startWithUnlistedLog(t, 1)
	s.run("cluster logs drop --all --yes", "Deleted")
	n.Kill()
	must(t, n.Start(t.Context()))
	s.eventually("cluster status", "is healthy")
}
