package clusterview

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"ringlog/internal/cluster/peer"
)

const (
	// gatherTimeout is how long a broker has to respond before it counts as unreachable.
	gatherTimeout = 2 * time.Second
	// unknownMethod is part of the error with which every release rejects a peer method that it lacks.
	unknownMethod = "unknown peer method"
)

var errStarting = errors.New("the broker is starting")

// Reason says why a broker's figures are missing.
type Reason string

// The reasons.
const (
	Fenced       Reason = "fenced"
	Unreachable  Reason = "unreachable"
	OlderRelease Reason = "older release"
)

// Missing is a broker whose figures a result lacks.
type Missing struct {
	Node   int32  `json:"node" about:"broker id"`
	Reason Reason `json:"reason" about:"fenced, unreachable or older release"`
	Detail string `json:"detail,omitempty" about:"the error"`
}

func (m Missing) String() string {
	switch m.Reason {
	case Fenced:
		return fmt.Sprintf("broker %d is fenced", m.Node)
	case OlderRelease:
		return fmt.Sprintf("broker %d runs an older release", m.Node)
	}
	return strings.TrimSuffix(fmt.Sprintf("broker %d is unreachable: %s", m.Node, m.Detail), ": ")
}

func (m Missing) Error() string { return m.String() }

// Query is a request of type Q that any broker can respond to with an R. Both travel as JSON.
type Query[Q, R any] struct {
	view   *View
	method string
	serve  func(context.Context, Q) (R, error)
}

// Register adds a query. It must be called before Start, with the same name on every broker.
func Register[Q, R any](v *View, name string, serve func(context.Context, Q) (R, error)) *Query[Q, R] {
	q := &Query[Q, R]{v, methodPrefix + name, serve}
	if v.handlers[q.method] != nil {
		panic("clusterview: two queries are named " + name)
	}
	v.handlers[q.method] = func(ctx context.Context, body []byte) ([]byte, error) {
		var request Q
		if err := json.Unmarshal(body, &request); err != nil {
			return nil, err
		}
		response, err := serve(ctx, request)
		if err != nil {
			return nil, err
		}
		return json.Marshal(response)
	}
	return q
}

// On sends the request once to one broker. The error is a Missing unless the broker itself returned it.
func (q *Query[Q, R]) On(ctx context.Context, node int32, request Q) (response R, err error) {
	if node == q.view.broker().NodeID() {
		return q.serve(ctx, request)
	}
	body, err := json.Marshal(request)
	if err != nil {
		return response, err
	}
	return callPeer[R](ctx, q.view, node, q.method, body)
}

func callPeer[R any](ctx context.Context, v *View, node int32, method string, body []byte) (response R, err error) {
	source := v.source.Load()
	switch member, registered := source.Broker.Image().Broker(node); {
	case !registered || source.Call == nil:
		return response, Missing{node, Unreachable, "it is not a member of the cluster"}
	case member.Fenced:
		return response, Missing{Node: node, Reason: Fenced}
	}
	body, err = source.Call(ctx, node, method, body)
	switch _, responded := errors.AsType[peer.Rejection](err); {
	case err == nil:
		err = json.Unmarshal(body, &response)
	case !responded:
		err = Missing{node, Unreachable, err.Error()}
	case strings.Contains(err.Error(), unknownMethod):
		err = Missing{Node: node, Reason: OlderRelease}
	}
	return response, err
}

// All sends a request that changes nothing to every broker. The result is cached for a second.
func (q *Query[Q, R]) All(ctx context.Context, request Q) (map[int32]R, []Missing) {
	return merged(ctx, q, request, func(responses map[int32]R) map[int32]R { return responses })
}

// merged is All with the responses combined by merge. A query must always be used with the same merge.
func merged[Q, R, T any](ctx context.Context, q *Query[Q, R], request Q, merge func(map[int32]R) T) (T, []Missing) {
	return cached(ctx, &q.view.cache, q.key(request), func(ctx context.Context) (T, []Missing, time.Duration) {
		responses, missing := gather(ctx, q.view, gatherTimeout, func(ctx context.Context, node int32) (R, error) { return q.On(ctx, node, request) })
		return merge(responses), missing, time.Second
	})
}

func (q *Query[Q, R]) key(request Q) string {
	body, _ := json.Marshal(request) // On reports the error
	return q.method + " " + string(body)
}

// gather calls ask for every registered broker concurrently.
func gather[R any](ctx context.Context, v *View, timeout time.Duration, ask func(context.Context, int32) (R, error)) (responses map[int32]R, missing []Missing) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var calls sync.WaitGroup
	var mu sync.Mutex
	responses = map[int32]R{}
	for _, member := range v.broker().Image().Brokers() {
		node := member.ID
		calls.Go(func() {
			response, err := ask(ctx, node)
			if hasReason(err, Unreachable) && ctx.Err() == nil { // a pooled connection fails once after the broker has restarted
				response, err = ask(ctx, node)
			}
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				responses[node] = response
			} else if known, is := errors.AsType[Missing](err); is {
				missing = append(missing, known)
			} else {
				missing = append(missing, Missing{node, Unreachable, err.Error()})
			}
		})
	}
	calls.Wait()
	slices.SortFunc(missing, func(a, b Missing) int { return cmp.Compare(a.Node, b.Node) })
	return responses, missing
}

func hasReason(err error, reason Reason) bool {
	missing, is := errors.AsType[Missing](err)
	return is && missing.Reason == reason
}
