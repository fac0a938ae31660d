package kafka

import (
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker/brokertest"
	"ringlog/frontend/kafka/fetchsession"
)

// The test deadlocks if a fetch takes another lock.
func TestFetchLocksOnlyItsSessionStripe(t *testing.T) {
	s := newScene(t, Options{})
	topic := brokertest.CreateTopic(t, s.broker, "orders", 1, nil)
	fetch := func(id, epoch int32) int32 {
		return ask[*kmsg.FetchResponse](s.client, sessionRequest(13, id, epoch, "", topic.ID, map[int32]int64{0: 0})).SessionID
	}
	id, sessions := fetch(0, fetchSessionEpochFull), s.client.session.(*session).protocol.sessions
	own := sessions.lock(id)
	for i := range sessions.stripes {
		if other := &sessions.stripes[i]; other != own {
			other.mu.Lock()
			t.Cleanup(other.mu.Unlock)
		}
	}
	fetch(0, fetchSessionEpochFinal)
	own.mu.Unlock()
	if got := fetch(id, 1); got == 0 || got != id || len(sessions.stripes) != sessionStripesMax {
		t.Errorf("session %d, want %d; %d stripes", got, id, len(sessions.stripes))
	}
}

func TestSessionLimitsHoldAcrossStripes(t *testing.T) {
	p := &Protocol{sessions: new(stripeSessions(fetchsession.Options{SessionsMax: 100, PartitionsMax: 300}))}
	wishes := make([]fetchsession.Wish, 302)
	for i := range wishes {
		wishes[i].Number = int32(i)
	}
	for _, c := range []struct{ size, sessions int }{{1, 100}, {10, 30}, {3, 100}} {
		created := make(chan int32, 200)
		var clients sync.WaitGroup
		for range cap(created) {
			clients.Go(func() {
				id := newSessionID()
				stripe := p.sessions.lock(id)
				defer stripe.mu.Unlock()
				if s := stripe.cache.Create(0, id, false, wishes[:c.size]); s != nil {
					created <- s.ID
				}
			})
		}
		clients.Wait()
		close(created)
		status := p.FetchSessions()
		if status.Sessions != c.sessions || status.Partitions != c.sessions*c.size {
			t.Fatalf("%+v: %+v", c, status)
		}
		grown := fetchSession{id: <-created, epoch: 1, wishes: wishes[:c.size+301-status.Partitions]}
		if grown.begin(p.sessions, 0, false) == nil {
			t.Fatalf("%+v: a session grows beyond the limit", c)
		}
		for id := range created {
			p.sessions.end(id)
		}
	}
}

func TestNewSessionEvictsUnusedOnesOfAnyStripe(t *testing.T) {
	const unused = 8
	s := newScene(t, Options{})
	topic := brokertest.CreateTopic(t, s.broker, "orders", 1, nil)
	p := s.client.session.(*session).protocol
	p.sessions = new(stripeSessions(fetchsession.Options{SessionsMax: 1000, PartitionsMax: unused}))
	for range unused {
		p.sessions.stripes[5].cache.Create(s.broker.Now()-2*fetchsession.EvictionMillisDefault, 1, true, make([]fetchsession.Wish, 1))
	}
	for n := 1; n <= unused+1; n++ {
		id := ask[*kmsg.FetchResponse](s.client, sessionRequest(13, 0, fetchSessionEpochFull, "", topic.ID, map[int32]int64{0: 0})).SessionID
		if status := p.FetchSessions(); (id != 0) != (n <= unused) || status.Evictions != int64(min(n, unused)) {
			t.Fatalf("fetch %d has session %d; %+v", n, id, status)
		}
	}
	p.sessions.stripes[0].mu.Lock()
	p.sessions.evictUnused(s.broker.Now(), 1) // deadlocks if it searches again
	p.sessions.stripes[0].mu.Unlock()
	p.sessions.evictUnused(s.broker.Now()+2*fetchsession.EvictionMillisDefault, 3)
	if status := p.FetchSessions(); status.Sessions != unused-3 {
		t.Errorf("after the new sessions went unused: %+v", status)
	}
}
