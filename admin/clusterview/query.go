package clusterview

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ringlog/cluster/rpc"
)

// gatherTimeout is how long a broker has to respond before it counts as unreachable.
const gatherTimeout = 2 * time.Second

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
	method *rpc.Method
	stub   rpc.Stub[Q, R]
	// All sends a request that changes nothing to every broker. The result is cached for a second. It is a field for the
	// reason given at rpc.Stub.
	All func(context.Context, Q) (map[int32]R, []Missing)
}

// Register adds a query. It must be called before Start.
func Register[Q, R any](v *View, method *rpc.Method, serve func(context.Context, Q) (R, error)) *Query[Q, R] {
	q := &Query[Q, R]{view: v, method: method}
	q.All = func(ctx context.Context, request Q) (map[int32]R, []Missing) {
		return merged(ctx, q, request, func(responses map[int32]R) map[int32]R { return responses })
	}
	v.bindings = append(v.bindings, func(e *rpc.Endpoint) { q.stub = rpc.Handle(e, method, serve) })
	return q
}

// On sends the request to one broker. The error is a Missing unless the broker itself returned it.
func (q *Query[Q, R]) On(ctx context.Context, node int32, request Q) (R, error) {
	response, err := q.stub.Call(ctx, node, request)
	if err != nil && node != q.view.broker().NodeID() && !rpc.Rejected(err) {
		err = MissingFor(node, err)
	}
	return response, err
}

// MissingFor classifies the error of a call to a broker.
func MissingFor(node int32, err error) Missing {
	switch known, is := errors.AsType[Missing](err); {
	case is:
		return known
	case errors.Is(err, rpc.ErrFenced):
		return Missing{Node: node, Reason: Fenced}
	case errors.Is(err, rpc.ErrUnsupported):
		return Missing{Node: node, Reason: OlderRelease}
	}
	return Missing{node, Unreachable, err.Error()}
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
	return q.method.Name + " " + string(body)
}

// gather calls ask for every registered broker concurrently.
func gather[R any](ctx context.Context, v *View, timeout time.Duration, ask func(context.Context, int32) (R, error)) (responses map[int32]R, missing []Missing) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var nodes []int32
	for _, member := range v.broker().Image().Brokers() {
		nodes = append(nodes, member.ID)
	}
	responses, failures := rpc.Each(nodes, func(node int32) (R, error) { return ask(ctx, node) })
	for _, node := range slices.Sorted(maps.Keys(failures)) {
		missing = append(missing, MissingFor(node, failures[node]))
	}
	return responses, missing
}
