package rpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"ringlog/cluster/peer"
	"ringlog/meta"
)

// rig connects broker 1 to broker 2.
type rig struct {
	*testing.T
	near, far Endpoint
	sent      []string // method and body of each attempt
	failures  []error  // of the next attempts

	mu       sync.Mutex
	image    *meta.Image
	replaced chan struct{}
}

func withRig(t *testing.T, test func(*rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{T: t, image: meta.NewImage(), replaced: make(chan struct{})}
		r.near.NodeID, r.near.Send, r.near.WatchImage, r.far.NodeID = 1, r.send, r.watch, 2
		r.apply(meta.FormatCluster{ClusterID: "abcdefghijklmnopqrstuw"})
		for id := int32(1); id <= 2; id++ {
			r.apply(meta.JoinCluster{ID: id, PeerAddress: fmt.Sprint("peer:", id)})
			r.apply(meta.StartBroker{ID: id, Host: "host", Port: id})
		}
		test(r)
	})
}

func (r *rig) send(ctx context.Context, _ int32, method string, body []byte) (response []byte, err error) {
	r.sent = append(r.sent, method+" "+string(body))
	if len(r.failures) > 0 {
		err, r.failures = r.failures[0], r.failures[1:]
		return nil, err
	}
	if response, err = r.far.Serve(ctx, 1, method, body); ctx.Err() != nil {
		return nil, ctx.Err()
	} else if err != nil {
		return nil, peer.Rejection(err.Error())
	}
	return response, nil
}

func (r *rig) watch() (*meta.Image, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.image, r.replaced
}

func (r *rig) apply(command meta.Command) {
	r.mu.Lock()
	defer r.mu.Unlock()
	image, _, _, err := meta.Apply(r.image, r.image.Index+1, command)
	r.expect(err, nil)
	close(r.replaced)
	r.image, r.replaced = image, make(chan struct{})
}

func (r *rig) fence(node int32) {
	b, _ := r.image.Broker(node)
	r.apply(meta.FenceBroker{ID: node, Epoch: b.Epoch})
}

func (r *rig) expect(got, want error) {
	r.Helper()
	if !errors.Is(got, want) {
		r.Fatalf("error %v, want %v", got, want)
	}
}

// bind serves the method on both brokers, and returns the stub of broker 1.
func bind[Q, R any](r *rig, m *Method, serve func(context.Context, Q) (R, error)) Stub[Q, R] {
	Handle(&r.far, m, serve)
	return Handle(&r.near, m, serve)
}

func echo[T any](_ context.Context, request T) (T, error) { return request, nil }

func hang(ctx context.Context, _ int) (int, error) { <-ctx.Done(); return 0, ctx.Err() }

func TestBodiesAreJSONUnlessRaw(t *testing.T) {
	withRig(t, func(r *rig) {
		fromJSON, err := bind(r, ShareStates, echo[[]byte]).Call(r.Context(), 2, []byte("jobs"))
		r.expect(err, nil)
		raw, err := bind(r, TierStatus, echo[Raw]).Call(r.Context(), 2, Raw("jobs"))
		r.expect(err, nil)
		if want := []string{`share.states "am9icw=="`, "tier-status jobs"}; !slices.Equal(r.sent, want) || string(fromJSON) != "jobs" || string(raw) != "jobs" {
			r.Fatalf("sent %q, received %q and %q", r.sent, fromJSON, raw)
		}
		if _, err := r.far.Serve(r.Context(), 1, ShareStates.Name, []byte("{")); err == nil {
			r.Fatal("a malformed request was served")
		}
	})
}

func TestEveryNodeIsInOneResult(t *testing.T) {
	withRig(t, func(r *rig) {
		stub := bind(r, Drain, func(ctx context.Context, _ int) (string, error) { return fmt.Sprint(Caller(ctx)), nil })
		responses, failures := stub.CallEach(r.Context(), []int32{1, 2, 3, meta.NoLeader}, 0)
		if !maps.Equal(responses, map[int32]string{1: "0 false", 2: "1 true"}) || len(r.sent) != 1 {
			r.Fatalf("responses %v after sending %q", responses, r.sent)
		}
		r.expect(failures[3], errNoBroker)
		r.expect(failures[meta.NoLeader], errNoBroker)
		r.near.Send = nil
		_, err := stub.Call(r.Context(), 2, 0)
		r.expect(err, errNoBroker)
	})
}

func TestFencingEndsEveryCallToABroker(t *testing.T) {
	for name, m := range methods {
		withRig(t, func(r *rig) {
			stub, result := bind(r, m, hang), make(chan error, 1)
			call := func() { _, err := stub.Call(r.Context(), 2, 0); result <- err }
			go call()
			synctest.Wait()
			r.fence(1)
			if synctest.Wait(); len(result) > 0 {
				r.Fatalf("%s ended when the caller was fenced: %v", name, <-result)
			}
			r.fence(2)
			synctest.Wait()
			// Fenced brokers must still be able to heartbeat to a fenced controller.
			if ended, control := len(result) > 0, strings.HasPrefix(name, "cluster."); ended == control {
				r.Fatalf("%s: ended by fencing: %v", name, ended)
			} else if ended {
				r.expect(<-result, ErrFenced)
				call()
				if r.expect(<-result, ErrFenced); len(r.sent) != 1 {
					r.Fatalf("sent to a fenced broker: %q", r.sent)
				}
			}
		})
	}
}

func TestTimeoutBoundsBothEnds(t *testing.T) {
	withRig(t, func(r *rig) {
		_, err := bind(r, TxnVerify, hang).Call(r.Context(), 1, 0)
		r.expect(err, context.DeadlineExceeded)
		_, err = r.far.Serve(r.Context(), 1, TxnVerify.Name, []byte("0"))
		r.expect(err, context.DeadlineExceeded)
	})
}

func TestOnlyReadsAreRepeatedAndOnlyAfterAConnectionError(t *testing.T) {
	rejection := peer.Rejection("no")
	for _, test := range []struct {
		method   *Method
		failures []error
		want     error
		attempts int
	}{
		{ViewLag, []error{io.EOF}, nil, 2},
		{ViewLag, []error{io.EOF, io.EOF}, io.EOF, 2},
		{ViewLag, []error{rejection}, rejection, 1},
		{ViewLag, []error{ErrUnsupported}, ErrUnsupported, 1},
		{ShareLetters, []error{io.EOF}, io.EOF, 1},
	} {
		withRig(t, func(r *rig) {
			r.failures = test.failures
			_, err := bind(r, test.method, echo[int]).Call(r.Context(), 2, 0)
			if r.expect(err, test.want); len(r.sent) != test.attempts {
				r.Fatalf("%+v: sent %q", test, r.sent)
			}
		})
	}
}

func TestOnlyAMethodOutsideTheTableIsUnknown(t *testing.T) {
	var e Endpoint
	if _, err := e.Serve(t.Context(), 1, GatewayAppend.Name, nil); !errors.Is(err, ErrStarting) {
		t.Errorf("before its handler is added: %v", err)
	}
	if _, err := e.Serve(t.Context(), 1, "next.release", nil); !strings.Contains(fmt.Sprint(err), "unknown peer method") {
		t.Errorf("unknown method: %v", err)
	}
}

func TestReleasedMethodsKeepTheirNames(t *testing.T) {
	released := strings.Fields(`broker.handover broker.leader-faults broker.logs broker.outcomes broker.range broker.readable broker.salvage broker.survey
		broker.trimmed cluster.approval cluster.await cluster.clock cluster.digest cluster.heartbeat cluster.history cluster.links
		cluster.notices cluster.ping cluster.progress cluster.revision cluster.settings cluster.silence cluster.tokens drain
		gateway.append gateway.commit gateway.committed gateway.configure gateway.delete-group gateway.fetch gateway.join
		gateway.lock gateway.probe gateway.relay gateway.settings gateway.settle lag.observe lag.observe-many lag.snapshot
		lag.versions logs.drop logs.inspect logs.lost logs.replace logs.unlisted mirror.count mirror.export mirror.offsets
		mirror.queue mirror.report share.epochs share.letters share.load share.redrive share.states share.status share.store
		share.trace tier-confirm tier-status txn.claims txn.markers txn.verify view.console.clients view.console.commit
		view.console.group view.console.groups view.console.salvage view.console.scan view.console.search
		view.console.transactions view.view/broker view.view/group-history view.view/history view.view/lag view.view/rebalances
		view.view/replicas view.view/samples view.view/stages view.view/stalls view.view/topic-history view.view/topics`)
	supported := slices.DeleteFunc(slices.Sorted(maps.Keys(methods)), func(name string) bool { return !Supported(name, meta.LevelPeerMin) })
	if !slices.Equal(supported, released) {
		t.Errorf("release 0.8.0 serves %q, but the table has %q", released, supported)
	}
}
