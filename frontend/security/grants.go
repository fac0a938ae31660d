package security

import (
	"sync/atomic"

	"ringlog/meta"
)

type grant struct {
	topic meta.TopicID
	op    meta.Operation
}

// grants caches what a session may do under one metadata image and one login. Its address never changes.
// A grant whose slot is taken is looked up in the ACLs each time.
type grants struct {
	index     uint64
	login     *identity
	withdrawn *withdrawn
	slots     [256]atomic.Pointer[grant]
}

// Revocable reports whether the session can lose access while a fetch waits.
func (s *Session) Revocable() bool { return s.Enforcing() || s != nil && s.who().token != "" }

// CheckTopic is Check for reading, writing or describing an existing topic. It caches grants.
func (s *Session) CheckTopic(op meta.Operation, id meta.TopicID, name string) error {
	if !s.Revocable() {
		return nil
	}
	login := s.who()
	if s.closeIfUnconfirmed(login) || s.listener.authority.lostToken(login) { // a waiting fetch was admitted earlier
		return ErrTopicDenied
	}
	cache, withdrawn := s.grants.Load(), s.listener.authority.withdrawn.Load()
	if index := s.listener.authority.Image().Index; cache == nil || cache.index != index || cache.withdrawn != withdrawn || cache.login != login {
		cache = &grants{index: index, login: login, withdrawn: withdrawn}
		s.grants.Store(cache)
	}
	slot := &cache.slots[id[len(id)-1]+byte(op)] // topic ids are random
	cached := slot.Load()
	if cached != nil && cached.topic == id && cached.op == op {
		return nil
	}
	err := s.Check(op, meta.ACLTopic, name)
	if err == nil && cached == nil {
		slot.Store(&grant{id, op})
	}
	return err
}
