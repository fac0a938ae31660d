package server

// A controller passes a tool's change of another node's key stores to that node, which alone can check and store it. The
// change travels over the peer port, on which the tool has sent it, and never enters the metadata.

import (
	"context"
	"errors"
	"fmt"

	"ringlog/cluster/rpc"
	"ringlog/frontend/kafka"
	"ringlog/meta"
)

type keyStoresRequest struct {
	Changes      []keyStoreChange `json:"changes"`
	Replace      bool             `json:"replace,omitempty"`
	ValidateOnly bool             `json:"validate_only,omitempty"`
}

type keyStoreChange struct {
	Name  string        `json:"name"`
	Op    meta.ConfigOp `json:"op"`
	Value []byte        `json:"value"` // as a string, JSON would replace invalid UTF-8
}

type keyStoresResponse struct {
	// Invalid is why the node has rejected the change, if the client is at fault.
	Invalid *meta.ConfigError `json:"invalid,omitempty"`
	// NotFinalized is set if the change needs a higher feature level.
	NotFinalized bool `json:"not_finalized,omitempty"`
}

// serveKeyStores handles forwardKeyStores of other nodes.
func (s *Server) serveKeyStores() {
	if s.cluster == nil {
		return
	}
	rpc.Handle(s.cluster.Peers(), rpc.KeyStores, func(_ context.Context, request keyStoresRequest) (keyStoresResponse, error) {
		a := meta.ConfigAlteration{Scope: meta.ConfigOfBroker, Broker: s.config.nodeID, Replace: request.Replace}
		for _, change := range request.Changes {
			a.Changes = append(a.Changes, meta.ConfigChange{Name: change.Name, Op: change.Op, Value: string(change.Value)})
		}
		err := s.config.authority.KeyStores.Alter(s.controller.Image(), &a, request.ValidateOnly)
		if invalid, ok := errors.AsType[*meta.ConfigError](err); ok {
			return keyStoresResponse{Invalid: invalid}, nil
		}
		if errors.Is(err, meta.ErrNotFinalized) {
			return keyStoresResponse{NotFinalized: true}, nil
		}
		return keyStoresResponse{}, err
	})
}

// forwardKeyStores implements kafka.Options.ForwardKeyStores.
func (s *Server) forwardKeyStores(ctx context.Context, a *meta.ConfigAlteration, validateOnly bool) error {
	request := keyStoresRequest{Replace: a.Replace, ValidateOnly: validateOnly}
	for _, change := range a.Changes {
		request.Changes = append(request.Changes, keyStoreChange{change.Name, change.Op, []byte(change.Value)})
	}
	response, err := rpc.Remote[keyStoresRequest, keyStoresResponse](s.cluster.Peers(), rpc.KeyStores).Call(ctx, a.Broker, request)
	switch {
	case response.NotFinalized, errors.Is(err, rpc.ErrUnsupported):
		return fmt.Errorf("%w: node %d takes this change only after the upgrade; until then, replace the file at its present path", meta.ErrNotFinalized, a.Broker)
	case err != nil:
		return fmt.Errorf("%w by node %d: %w", kafka.ErrKeyStoresUnconfirmed, a.Broker, err)
	case response.Invalid != nil:
		return response.Invalid
	}
	return nil
}
