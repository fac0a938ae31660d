package security

import (
	"sync"

	"ringlog/meta"
)

// grantsMax bounds a session's cache. Further topics are checked each time.
const grantsMax = 200

type grant struct {
	topic meta.TopicID
	op    meta.Operation
}

// grants caches what a session may do under one metadata image. Its principal and address never change.
type grants struct {
	mu      sync.Mutex
	index   uint64
	allowed map[grant]bool
}

// CheckTopic is Check for reading, writing or describing an existing topic, at a cost that does not depend on the ACLs.
func (s *Session) CheckTopic(op meta.Operation, id meta.TopicID, name string) error {
	if !s.Enforcing() {
		return nil
	}
	g := &s.grants
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.allowed == nil {
		g.allowed = map[grant]bool{}
	}
	if index := s.listener.authority.Image().Index; index != g.index {
		g.index = index
		clear(g.allowed)
	}
	if g.allowed[grant{id, op}] {
		return nil
	}
	err := s.Check(op, meta.ACLTopic, name)
	if err == nil && len(g.allowed) < grantsMax {
		g.allowed[grant{id, op}] = true
	}
	return err
}
