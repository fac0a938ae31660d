// Package transaction owns this broker's transaction coordinators and the work that follows from their decisions: verifying
// producers, delivering markers, and finding and aborting hanging transactions. Package group/txn has the state machine.
//
// After Start, the methods of Service are safe for concurrent use, except StartSenders, which belongs to the reconciler.
package transaction

import (
	"context"
	"fmt"
	"sync"

	"ringlog/broker/internal/node"
	"ringlog/cluster/rpc"
	"ringlog/engine"
	"ringlog/engine/replica"
	"ringlog/group"
	"ringlog/group/coord"
	"ringlog/group/txn"
	"ringlog/meta"
	"ringlog/replication/salvage"
)

// Host is what transactions need from the broker.
type Host interface {
	// ServedPartition is node.Node.CoordinatorPartition, but fails on an isolated leader.
	ServedPartition(topic, key string) (*meta.Partition, error)
	ConfirmLeader(ctx context.Context, topic *meta.Topic, partition int32) error
	ShareConfirmation(context.Context) context.Context
	// These ask the coordinator of a partition of the offsets topic.
	EndInGroups(coordinator int32, r *group.EndTransaction) Pending
	PendingInGroups(ctx context.Context, coordinator int32) (*group.PendingTransactions, error)
	// Producers is Broker.Producers.
	Producers(ctx context.Context, topic *node.Topic, partition int32) ([]replica.ProducerState, error)
}

// SetAsideFunc copies a producer's records to salvage, from request.From up to end.
type SetAsideFunc func(ctx context.Context, log *engine.Log, request salvage.Request, end, producerID int64) error

// Pending waits for a marker that is being written.
type Pending func(context.Context) error

// Service runs a txn.Machine for each partition of the transaction state topic that this broker leads.
type Service struct {
	*node.Node
	// Runtime is nil before Start.
	Runtime  *coord.Runtime
	host     Host
	setAside SetAsideFunc
	calls    peerCalls
	// senders is the number of partitions whose sendMarkers is running. It belongs to the reconciler.
	senders int32
	running sync.WaitGroup
	lost    lostMarkers
	hanging hangingWatch
}

type peerCalls struct {
	verify  rpc.Stub[verifyRequest, VerifyResponse]
	markers rpc.Stub[markersRequest, []txn.Partition]
}

// New registers the peer calls of transactions.
func New(n *node.Node, host Host, setAside SetAsideFunc) *Service {
	s := &Service{Node: n, host: host, setAside: setAside}
	s.calls.verify = rpc.Handle(&n.Peers, rpc.TxnVerify, s.serveVerify)
	s.calls.markers = rpc.Handle(&n.Peers, rpc.TxnMarkers, s.serveMarkers)
	if n.Engine != nil { // a dedicated controller has no transactions to watch
		s.hanging.service, s.hanging.claims = s, rpc.Handle(&n.Peers, rpc.TxnClaims, s.hanging.serveClaims)
		s.hanging.found.Store(new([]txn.Open))
	}
	return s
}

// Start takes over the runtime of the coordinators, and begins to look for hanging transactions.
func (s *Service) Start(runtime *coord.Runtime) {
	s.Runtime = runtime
	s.Background.Go(s.hanging.run)
}

// StartSenders starts sendMarkers for the partitions of the state topic that lack it.
func (s *Service) StartSenders(image *meta.Image) {
	for topic, ok := image.Topic(meta.TransactionsTopic); ok && int(s.senders) < len(topic.Partitions); s.senders++ {
		partition := s.senders
		s.running.Go(func() { s.sendMarkers(partition) })
	}
}

// Stop waits for all transactional work. REQUIRES: the broker is closing and the checkers are idle.
func (s *Service) Stop() {
	if s.Runtime != nil {
		s.Runtime.Close()
	}
	s.StopLostMarkers()
	s.running.Wait()
}

// AskPartition sends a request to the coordinator of a partition of the state topic.
func (s *Service) AskPartition(ctx context.Context, partition int32, request txn.Request) txn.Result {
	results := make(chan txn.Result, 1)
	s.Runtime.Ask(partition, request, func(response any, err error) {
		if err != nil {
			response = &txn.Result{Err: err}
		}
		results <- *response.(*txn.Result)
	})
	select {
	case result := <-results:
		return result
	case <-ctx.Done():
		return txn.Result{Err: context.Cause(ctx)}
	}
}

// Ask sends a request to the coordinator of id, which has to be this broker.
func (s *Service) Ask(ctx context.Context, id string, request txn.Request) txn.Result {
	if id == "" {
		return txn.Result{Err: txn.ErrInvalidID}
	}
	p, err := s.host.ServedPartition(meta.TransactionsTopic, id)
	if err != nil {
		return txn.Result{Err: err}
	}
	result := s.AskPartition(ctx, p.ID, request)
	if _, rejected := result.Err.(txn.Error); rejected && result.Err != txn.ErrNeedProducerID {
		// Clients treat most rejections as fatal, so a replaced coordinator must not issue them from stale state.
		topic, ok := s.Image().Topic(meta.TransactionsTopic)
		if !ok || topic.Partitions[p.ID].LeaderEpoch != p.LeaderEpoch || s.host.ConfirmLeader(ctx, topic, p.ID) != nil {
			result.Err = coord.ErrNotCoordinator
		}
	}
	return result
}

type verifyRequest struct {
	txn.Add
	ID []byte // in place of Add.ID, because JSON would alter invalid UTF-8
	// ImageIndex is metadata that has the partitions. Without it the coordinator might take them for deleted.
	ImageIndex uint64
}

type VerifyResponse struct {
	Serial   int32
	Rejected txn.Error
	// Verified are the partitions that belong to the transaction although others were rejected.
	Verified []txn.Partition `json:",omitempty"`
	// Priors is as in txn.Result. It is nil from a 0.8.0 node that has not yet applied level 3.
	Priors []txn.Prior `json:",omitempty"`
}

// Verify sends add to its coordinator and returns the response. ErrUnverified is temporary.
func (s *Service) Verify(ctx context.Context, add txn.Add) (VerifyResponse, error) {
	if add.ID == "" {
		return VerifyResponse{}, txn.ErrInvalidID
	}
	p, err := s.CoordinatorPartition(meta.TransactionsTopic, add.ID)
	if err != nil && !s.Clustered {
		return VerifyResponse{}, txn.ErrInvalidState // no transaction was ever begun
	}
	var response VerifyResponse
	if err == nil {
		response, err = s.calls.verify.Call(ctx, p.Leader, verifyRequest{add, []byte(add.ID), s.Image().Index})
	}
	switch {
	case err != nil:
		return VerifyResponse{}, fmt.Errorf("%w: %v", replica.ErrUnverified, err)
	case response.Rejected == txn.ErrFenced: // only coordinators report PRODUCER_FENCED
		return VerifyResponse{}, replica.ErrInvalidProducerEpoch
	case response.Rejected != "":
		return response, response.Rejected
	}
	return response, nil
}

func (s *Service) serveVerify(ctx context.Context, r verifyRequest) (VerifyResponse, error) {
	if err := s.AwaitIndex(ctx, r.ImageIndex); err != nil {
		return VerifyResponse{}, err
	}
	r.Add.ID = string(r.ID)
	result := s.Ask(ctx, r.Add.ID, &r.Add)
	if rejected, ok := result.Err.(txn.Error); ok && rejected != txn.ErrConcurrent {
		return VerifyResponse{Rejected: rejected, Serial: result.Serial, Verified: result.Verified, Priors: result.Priors}, nil
	}
	return VerifyResponse{Serial: result.Serial, Priors: result.Priors}, result.Err
}
