package readysocket

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"
)

// A pod's preStop hook waits on a second socket. Other nodes take that wait for a stop that has been decided, so the
// socket serves only processes that the broker can see in its own PID namespace. That needs no secret in the pod's spec.

const (
	stopSuffix = "-stop"
	// stopWaitersMax leaves room for a hook that runs twice, and for an operator who ends its wait.
	stopWaitersMax = 8
)

type stopRequest struct {
	Wait time.Duration `json:"wait_nanoseconds"`
}

// StopResult is the outcome of a wait.
type StopResult struct {
	Safe     bool   `json:"safe_to_stop"`
	Sentence string `json:"sentence"`
}

// ListenForStop calls await for each AwaitStop, until stop is called. await must return when its context ends.
func ListenForStop(root string, await func(ctx context.Context, wait time.Duration) StopResult) (stop func(), err error) {
	ctx, cancel := context.WithCancel(context.Background())
	var waiting sync.WaitGroup
	slots := make(chan struct{}, stopWaitersMax)
	stopAccepting, err := accept(address(root)+stopSuffix, func(conn *net.UnixConn) {
		if pid, err := peerProcess(conn); err != nil || pid == 0 {
			_ = conn.Close()
			return
		}
		select {
		case slots <- struct{}{}:
		default:
			_ = conn.Close()
			return
		}
		waiting.Go(func() {
			defer func() { <-slots }()
			serveStop(ctx, conn, await)
		})
	})
	if err != nil {
		cancel()
		return nil, err
	}
	return func() {
		cancel()
		stopAccepting()
		waiting.Wait()
	}, nil
}

func serveStop(ctx context.Context, conn *net.UnixConn, await func(context.Context, time.Duration) StopResult) {
	defer conn.Close()
	var request stopRequest
	_ = conn.SetReadDeadline(time.Now().Add(requestTimeout))
	if json.NewDecoder(io.LimitReader(conn, statusBytesMax)).Decode(&request) != nil {
		return
	}
	_ = conn.SetReadDeadline(time.Time{})
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // ends with the connection
		_, _ = io.Copy(io.Discard, conn)
		cancel()
	}()
	respond(conn, await(ctx, request.Wait))
}

// AwaitStop announces that the broker with the same root is about to stop, and waits until that is safe or wait has passed.
func AwaitStop(ctx context.Context, root string, wait time.Duration) (result StopResult, err error) {
	err = exchange(ctx, address(root)+stopSuffix, stopRequest{wait}, &result)
	if errors.Is(err, io.EOF) {
		err = fmt.Errorf("the node has exited, or has too many waiting requests: %w", err)
	}
	return result, err
}
