package opstest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/base/pacing"
)

// checkProbe returns an error unless a path responds with that status and text.
func checkProbe(n *devcluster.Node, path string, status int, text string) error {
	response, err := http.Get("http://" + n.Admin + path)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && (response.StatusCode != status || !strings.Contains(string(body), text)) {
		err = fmt.Errorf("%s of node %d: %d %s, want %d %s", path, n.ID, response.StatusCode, body, status, text)
	}
	return err
}

func awaitProbe(t *testing.T, n *devcluster.Node, path string, status int, text string) {
	t.Helper()
	must(t, devcluster.Await(t.Context(), path, func(context.Context) error { return checkProbe(n, path, status, text) }))
}

func TestRestartProbes(t *testing.T) {
	t.Parallel()
	s := startSite(t, "broker.session.timeout.ms=120000")
	first, second, third := s.Nodes[0], s.Nodes[1], s.Nodes[2]
	must(t, checkProbe(first, "/", 200, `"/restartz","/insyncz"`))
	admin, ctx := kadm.NewClient(s.client()), t.Context()
	_, err := admin.CreateTopic(ctx, 1, 3, map[string]*string{"follower.replication.throttled.replicas": new("*")}, "orders")
	must(t, err)
	awaitProbe(t, first, "/restartz", 200, "safe to stop one node\n")

	third.Pause() // the metadata shows nothing until the session times out
	awaitProbe(t, first, "/restartz", 503, "nodes [3] do not respond")
	awaitProbe(t, first, "/insyncz", 200, "in sync")
	third.Resume()

	must(t, third.Stop())
	awaitProbe(t, first, "/restartz", 503, "node 3 is down")
	awaitProbe(t, first, "/insyncz", 200, "in sync")
	throttle := func(op kadm.IncrementalOp) {
		_, err := admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Op: op, Name: "follower.replication.throttled.rate", Value: new("1000")}})
		must(t, err)
	}
	throttle(kadm.SetConfig)
	s.fill("orders", 100, 100_000)
	must(t, pacing.Sleep(ctx, time.Second)) // a follower that was level in the last half second is not throttled
	must(t, third.Start(ctx))
	awaitProbe(t, third, "/healthz", 200, "serving")
	const reason = "node 3 has 1 of 1 replicas out of sync, including orders-0"
	awaitProbe(t, third, "/insyncz", 503, reason)
	for _, n := range s.Nodes {
		awaitProbe(t, n, "/restartz?format=json", 503, reason)
	}
	throttle(kadm.DeleteConfig)
	awaitProbe(t, third, "/insyncz", 200, "in sync")
	s.run("topic create single --replication-factor 1", "")
	awaitProbe(t, third, "/restartz", 200, "1 partition(s) with one replica")

	second.Pause() // the last node's metadata still shows everything in sync
	third.Pause()
	awaitProbe(t, first, "/insyncz", 503, "not in sync")
	must(t, checkProbe(first, "/restartz", 503, "not safe"))
	must(t, checkProbe(first, "/readyz", 200, ""))
}

func TestStopProbe(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	first, second, third := s.Nodes[0], s.Nodes[1], s.Nodes[2]
	s.run("topic create orders", "")
	awaitProbe(t, third, "/stopz", 200, "no node to wait for")
	// A request that does not wait announces nothing, so a monitor holds up no other node.
	awaitProbe(t, second, "/stopz", 200, "no node to wait for")
	if checkProbe(third, "/stopz", 503, "about to stop") == nil {
		t.Error("a request without wait has announced a stop")
	}
	must(t, checkProbe(third, "/stopz?wait=soon", 503, "not a duration"))

	must(t, first.Stop())
	awaitProbe(t, third, "/stopz?wait=1s", 503, "node 1 ")
	must(t, first.Start(t.Context()))
	awaitProbe(t, third, "/stopz?wait=1s", 200, "no node to wait for")

	// When all are stopped, as by an uninstall, none waits for those that went first.
	must(t, first.Stop())
	must(t, checkProbe(third, "/stopz", 503, "not safe"))
	must(t, devcluster.Await(t.Context(), "both nodes to pass", func(context.Context) error {
		return errors.Join(checkProbe(second, "/stopz?wait=0s", 200, ""), checkProbe(third, "/stopz?wait=0s", 200, ""))
	}))
	must(t, second.Stop())
	awaitProbe(t, third, "/stopz?wait=1m", 200, "no node to wait for")
}
