package broker

import (
	"context"
	"encoding/json"
	"sync"

	"ringlog/meta"
)

// callPeer sends body to a cluster member and decodes its JSON response. The caller sets the deadline.
func callPeer[R any](ctx context.Context, b *Broker, node int32, method string, body []byte) (response R, err error) {
	if body, err = b.options.Cluster.Call(ctx, node, method, body); err == nil {
		err = json.Unmarshal(body, &response)
	}
	if err != nil {
		var none R
		return none, err
	}
	return response, nil
}

// callPeerJSON is callPeer with a JSON request.
func callPeerJSON[R, Q any](ctx context.Context, b *Broker, node int32, method string, request Q) (response R, err error) {
	body, err := json.Marshal(request)
	if err != nil {
		return response, err
	}
	return callPeer[R](ctx, b, node, method, body)
}

// callPeers calls the nodes concurrently and returns the responses of those that succeeded.
func callPeers[R any](ctx context.Context, b *Broker, nodes []int32, method string, body []byte) map[int32]R {
	var (
		calls     sync.WaitGroup
		mu        sync.Mutex
		responses = make(map[int32]R, len(nodes))
	)
	for _, node := range nodes {
		calls.Go(func() {
			if response, err := callPeer[R](ctx, b, node, method, body); err == nil {
				mu.Lock()
				defer mu.Unlock()
				responses[node] = response
			}
		})
	}
	calls.Wait()
	return responses
}

// unfenced lists the brokers that are not fenced, in id order.
func unfenced(image *meta.Image) (nodes []int32) {
	for _, broker := range image.Brokers() {
		if !broker.Fenced {
			nodes = append(nodes, broker.ID)
		}
	}
	return nodes
}

// callBroker runs serve on node, which may be this broker.
func callBroker[Q, R any](ctx context.Context, b *Broker, node int32, method string, request Q, serve func(context.Context, Q) (R, error)) (response R, err error) {
	ctx, cancel := context.WithTimeout(ctx, txnCallTimeout)
	defer cancel()
	if node == b.options.NodeID {
		return serve(ctx, request)
	}
	if node == meta.NoLeader || b.options.Cluster == nil {
		return response, ErrNotLeader
	}
	return callPeerJSON[R](ctx, b, node, method, request)
}

// serveBroker is the other end of callBroker.
func serveBroker[Q, R any](ctx context.Context, body []byte, serve func(context.Context, Q) (R, error)) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, txnCallTimeout)
	defer cancel()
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
