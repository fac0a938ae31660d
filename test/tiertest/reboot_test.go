package tiertest

import (
	"fmt"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"

	"ringlog/broker/tier"
	"ringlog/broker/tier/objstore"
	"ringlog/test/kit/ringlogtest"
)

// reboot restarts the broker without the marker that shows that its volume has stayed mounted.
func (s *site) reboot() {
	s.single.Stop()
	cluster, _, _ := strings.Cut(s.objects, "/")
	markers, err := s.store.List(s.ctx, cluster+"/owner/")
	check(s, err)
	for _, marker := range markers {
		if strings.HasPrefix(path.Base(marker.Key), "mount-") {
			check(s, s.store.Delete(s.ctx, marker))
		}
	}
	s.single.Restart()
}

func TestRebootDelaysDeletionsButNotExpiry(t *testing.T) {
	t.Parallel()
	s := startSite(t, startDirectory(t), 1, append([]string{"retention.bytes=4000000"}, tiered...)...)
	s.produce(4 * perSegment)
	s.awaitRemote()
	s.reboot()
	s.produce(perSegment + perSegment/2)
	s.awaitStatus("expiry", func(p tier.Status) bool { return p.RemoteStart > 0 })
	end := s.awaitRemote().RemoteEnd // the expired segment is gone
	if status, err := s.cli("cluster", "status"); err != nil || strings.Contains(status, "tier release") {
		t.Errorf("%v: %s", err, status)
	}

	for _, line := range []string{
		fmt.Sprint("topic trim orders --to ", end), "config set topic orders retention.ms=1ms --yes", "config set broker all log.retention.ms=1000 --yes",
		"topic alter orders --set retention.bytes=1 --yes", "topic delete orders",
	} {
		output, err := exec.CommandContext(s.ctx, ringlogtest.Binary(t), append(strings.Fields(line), "--brokers", s.brokers[0])...).CombinedOutput()
		if err != nil || !strings.Contains(string(output), "until about 2") || !strings.Contains(string(output), "tier release") {
			t.Errorf("%s: %v: %s", line, err, output)
		}
	}
	s.awaitProblem("keeps deleted records until 2")
	status, err := s.cli("cluster", "status")
	check(t, err)
	s.contains(status, "tier release")
	if !slices.ContainsFunc(s.list(), func(o objstore.Object) bool { return path.Ext(o.Key) == ".segment" }) {
		t.Error("no segment is kept")
	}
	s.release()
	s.awaitNoObjects()
}
