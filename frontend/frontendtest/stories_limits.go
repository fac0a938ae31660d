package frontendtest

import (
	"encoding/binary"
	"errors"
	"net"
	"runtime"
	"sync"
	"testing"
	"time"

	"ringlog/frontend"
)

// shortTimeout is a timeout that a story waits for.
const shortTimeout = 100 * time.Millisecond

// racedTimeout is a timeout that a healthy client must also stay within, on a busy machine.
const racedTimeout = 2 * time.Second

func dialRaw(address net.Addr) (*net.TCPConn, error) {
	socket, err := net.Dial("tcp", address.String())
	if err != nil {
		return nil, err
	}
	return socket.(*net.TCPConn), socket.SetDeadline(time.Now().Add(patience))
}

// The claim is checked before anything is allocated for it.
func oversizeClaim(t *testing.T, start Start) {
	s := newScene(t, start, 64<<20, nil)
	for _, claim := range []uint32{frameBytesMax + 1, 1 << 31, 1<<32 - 1} {
		c := dialSilently(t, s.server.Addr())
		c.Send(binary.BigEndian.AppendUint32(nil, claim))
		c.expectEnd()
		c.Close()
	}
	await(t, "the sessions are closed", func() bool { return len(s.protocol.reasons()) == 3 })
	for _, reason := range s.protocol.reasons() {
		if !errors.Is(reason, frontend.ErrFrameTooLarge) {
			t.Errorf("reason is %v, not %v", reason, frontend.ErrFrameTooLarge)
		}
	}
}

// The claimed size is never allocated for bytes that did not come.
func claimWithoutBytes(t *testing.T, start Start) {
	const connections = 20
	s := newScene(t, start, 256<<20, nil)
	beginning := AppendRequest(nil, Echo, 1, make([]byte, frameBytesMax-requestHeaderBytes))[:100]
	for range connections {
		dialSilently(t, s.server.Addr()).Send(beginning)
	}
	await(t, "every claim was seen", func() bool { return s.protocol.framesClaimed.Load() == connections })
	c := s.dial(7) // the server goes on, and by now has nothing better to do than to allocate
	c.Send(AppendRequest(nil, Echo, 1, []byte("still here")))
	c.expect(1, []byte("still here"))
	if held := s.pool.InUseBytes(); held > (connections+1)*128<<10 {
		t.Errorf("%d connections that sent 100 bytes each hold %d bytes, more than 128 KiB each", connections, held)
	}
}

func halfFrame(t *testing.T, start Start) {
	s := newScene(t, start, 16<<20, func(c *Config) { c.FrameTimeout = shortTimeout })
	whole := AppendRequest(nil, Echo, 5, pattern(3000, 5))
	for _, cut := range []int{1, 3, 4, 20, 2999} {
		c := s.dial(uint64(cut))
		c.Send(whole[:cut])
		c.expectEnd()
	}
	await(t, "the memory is back", func() bool { return s.pool.InUseBytes() == 0 })
}

// The peer is not to blame for time that the server did not read in: its second
// frame came in two pieces and waits, whole, for the first to be answered.
func stalledConnection(t *testing.T, start Start) {
	s := newScene(t, start, 16<<20, func(c *Config) {
		c.FrameTimeout, c.InFlightRequestsMax = racedTimeout, 1
	})
	c := s.dial(1)
	second := AppendRequest(nil, Echo, 2, []byte("second"))
	c.Send(append(AppendRequest(nil, Hold, 1, []byte("first")), second[:5]...))
	await(t, "the first request is held", func() bool { return s.protocol.Held() == 1 })
	c.Send(second[5:])
	for range 2 { // connections that do get closed tell how the time passes
		clock := dialSilently(t, s.server.Addr())
		clock.Send(second[:5])
		clock.expectEnd()
	}
	s.protocol.releaseHeld(1)
	c.expect(1, []byte("first"))
	c.expect(2, []byte("second"))
}

func quietConnections(t *testing.T, start Start) {
	s := newScene(t, start, 16<<20, nil)
	for token := range uint64(50) {
		c := s.dial(token + 1)
		c.Send(AppendRequest(nil, Echo, 1, pattern(int(token)*1000, token)))
		c.expect(1, pattern(int(token)*1000, token))
	}
	await(t, "no memory is held for 50 open connections", func() bool { return s.pool.InUseBytes() == 0 })
}

func idleConnection(t *testing.T, start Start) {
	s := newScene(t, start, 16<<20, func(c *Config) { c.IdleTimeout = racedTimeout })
	waiting := s.dial(1)
	waiting.Send(AppendRequest(nil, Hold, 1, []byte("long poll")))
	await(t, "the request is held", func() bool { return s.protocol.Held() == 1 })
	idle := s.dial(2)
	never := dialSilently(t, s.server.Addr())
	idle.expectEnd()
	never.expectEnd()
	s.protocol.releaseHeld(1)
	waiting.expect(1, []byte("long poll"))
}

// Output to a slow reader is capped in time, then it is closed.
func slowReader(t *testing.T, start Start) {
	// Long, since it counts for the quick reader too: on a busy machine the goroutine that
	// writes to it may be kept from a processor, with its peer not to blame.
	s := newScene(t, start, 64<<20, func(c *Config) { c.WriteTimeout = racedTimeout })
	slow := s.dial(1)
	if err := slow.Socket.SetReadBuffer(4096); err != nil {
		t.Fatal(err)
	}
	var requests []byte
	for id := range uint64(16) {
		requests = AppendRequest(requests, Large, id, binary.BigEndian.AppendUint32(nil, 4<<20))
	}
	slow.Send(requests)
	quick := s.dial(2)
	closed := func() bool { return s.protocol.sessionsClosed.Load() == 1 }
	for id, pace := uint64(0), time.Tick(20*time.Millisecond); !closed(); id++ {
		<-pace
		quick.Send(AppendRequest(nil, Echo, id, []byte("beside")))
		quick.expect(id, []byte("beside"))
	}
	quick.Send(AppendRequest(nil, Echo, 1, []byte("after")))
	quick.expect(1, []byte("after"))
}

// Its requests may wait for days (a long poll), and nobody reads what is behind them: whoever hangs up then must not keep
// his place for as long.
func goneWhileStalled(t *testing.T, start Start) {
	if runtime.GOOS != "linux" {
		t.Skip("other systems tell it only to who reads")
	}
	s := newScene(t, start, 16<<20, func(c *Config) { c.FrameTimeout, c.InFlightRequestsMax = shortTimeout, 1 })
	c := s.dial(1)
	c.Send(AppendRequest(AppendRequest(nil, Hold, 1, []byte("long poll")), Echo, 2, []byte("not read yet")))
	await(t, "the request is held", func() bool { return s.protocol.Held() == 1 })
	c.Close()
	await(t, "the session is closed", func() bool { return s.protocol.sessionsClosed.Load() == 1 })
}

// Rule: when the pool is spent, reading stops; it goes on when memory is released.
func spentPool(t *testing.T, start Start) {
	const poolBytes = 4 << 20
	s := newScene(t, start, poolBytes, func(c *Config) { c.InFlightBytesPerConnectionMax = poolBytes * 2 })
	payload := pattern(200<<10, 1)
	const requests = 60 // three times what the pool holds
	var clients sync.WaitGroup
	// Both say hello before either spends the pool: nobody would answer the second.
	for _, c := range []*Client{s.dial(1), s.dial(2)} {
		clients.Go(func() {
			for id := range uint64(requests / 2) {
				if _, err := c.Socket.Write(AppendRequest(nil, Hold, id, payload)); err != nil {
					t.Errorf("send: %v", err)
					return
				}
			}
		})
		clients.Go(func() {
			for id := range uint64(requests / 2) {
				if err := c.Receive(id, payload); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for released := 0; released < requests; {
		// As much is held as fits: a block of 256 KiB each.
		await(t, "a request is held", func() bool { return s.protocol.Held() > 0 })
		held := s.protocol.Held()
		if held > poolBytes/(256<<10) {
			t.Errorf("%d requests of 256 KiB are held in a pool of %d bytes", held, poolBytes)
		}
		s.protocol.releaseHeld(1)
		released++
	}
	clients.Wait()
}

// Peers that announce large frames, send their beginnings and stop
// fill what large frames may fill. Small requests are served all the same, and a
// large one when its turn comes. No timeout is short enough to help anybody here.
func unfinishedLargeFrames(t *testing.T, start Start) {
	const (
		poolBytes = 16 << 20
		senders   = 200 // of which each would fill 128 KiB at once: 25 MiB
	)
	s := newScene(t, start, poolBytes, func(c *Config) {
		c.FrameBytesMax, c.FrameTimeout, c.MemoryTimeout = poolBytes/2, time.Hour, time.Hour
	})
	beginning := AppendRequest(nil, Echo, 1, make([]byte, 6<<20))[:100<<10]
	stuck := make([]*Client, senders)
	for i := range stuck {
		stuck[i] = dialSilently(t, s.server.Addr())
		stuck[i].Send(beginning)
	}
	await(t, "every claim was seen", func() bool { return s.protocol.framesClaimed.Load() == senders })
	for token := range uint64(20) {
		small := s.dial(token + 1)
		for id, size := range []int{10, 5000, 32<<10 - requestHeaderBytes} {
			small.Send(AppendRequest(nil, Echo, uint64(id), pattern(size, token)))
			small.expect(uint64(id), pattern(size, token))
		}
	}
	if held := s.pool.InUseBytes(); held < poolBytes/4 {
		t.Fatalf("the large frames hold %d bytes of %d: they are no burden", held, poolBytes)
	}

	large, payload := s.dial(1000), pattern(3<<20, 1)
	var sending sync.WaitGroup
	sending.Go(func() {
		if _, err := large.Socket.Write(AppendRequest(nil, Echo, 1, payload)); err != nil {
			t.Errorf("send: %v", err)
		}
	})
	defer sending.Wait()
	for _, c := range stuck {
		c.Close()
	}
	large.expect(1, payload)
}

// If all that come together held much memory and waited for more, none would ever be finished: here no timeout is short enough
// to end that.
func largeFramesTogether(t *testing.T, start Start) {
	const (
		poolBytes = 16 << 20
		senders   = 40
		missing   = 100 // bytes of each first frame, until the pool is full of the others
	)
	s := newScene(t, start, poolBytes, func(c *Config) { c.FrameTimeout, c.MemoryTimeout = time.Hour, time.Hour })
	full := make(chan struct{})
	var sending sync.WaitGroup
	for token := range uint64(senders) {
		c := s.dial(token + 1)
		sending.Go(func() {
			payload := pattern(1<<20, token)
			for id := range uint64(3) {
				frame := AppendRequest(nil, Echo, id, payload)
				_, err := c.Socket.Write(frame[:len(frame)-missing])
				<-full
				if err == nil {
					_, err = c.Socket.Write(frame[len(frame)-missing:])
				}
				if err == nil {
					err = c.Receive(id, payload)
				}
				if err != nil {
					t.Errorf("frame %d of connection %d: %v", id, token, err)
					return
				}
			}
		})
	}
	await(t, "the pool is full of frames that are not whole", func() bool { return s.pool.InUseBytes() > poolBytes*5/8 })
	close(full)
	sending.Wait()
}

func requestBudget(t *testing.T, start Start) {
	const limit = 8
	s := newScene(t, start, 16<<20, func(c *Config) { c.InFlightRequestsMax = limit })
	c := s.dial(1)
	var requests []byte
	for id := range uint64(100) {
		requests = AppendRequest(requests, Hold, id, []byte("held"))
	}
	c.Send(requests)
	for id := range uint64(100) {
		await(t, "as many requests are held as may be", func() bool {
			return s.protocol.Held() == min(limit, int(100-id))
		})
		s.protocol.releaseHeld(1)
		c.expect(id, []byte("held"))
	}
	if most := s.protocol.pendingMax.Load(); most >= limit {
		t.Errorf("a request was received while %d were pending, the limit is %d", most, limit)
	}
}

func byteBudget(t *testing.T, start Start) {
	const limit = 64 << 10
	s := newScene(t, start, 16<<20, func(c *Config) { c.InFlightBytesPerConnectionMax = limit })
	c := s.dial(1)
	payload := pattern(10_000, 1) // six fit
	var requests []byte
	for id := range uint64(30) {
		requests = AppendRequest(requests, Hold, id, payload)
	}
	large := pattern(3*limit, 2) // alone it may pass
	requests = AppendRequest(requests, Echo, 30, large)
	requests = AppendRequest(requests, Echo, 31, payload)
	c.Send(requests)
	for id := range uint64(30) {
		await(t, "a request is held", func() bool { return s.protocol.Held() > 0 })
		if held := s.protocol.Held(); held*len(payload) > limit {
			t.Errorf("%d bytes are in flight, the limit is %d", held*len(payload), limit)
		}
		s.protocol.releaseHeld(1)
		c.expect(id, payload)
	}
	c.expect(30, large)
	c.expect(31, payload)
}
