package stream_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"testing"

	"ringlog/buffer"
	"ringlog/frontend"
	"ringlog/frontend/frontendtest"
	"ringlog/net/stream"
)

// largeScene is a connection on a manual loop whose session keeps a copy of every frame.
type largeScene struct {
	*manualLoop
	client   net.Conn
	pool     *buffer.Pool
	received chan []byte
}

const largeSceneFrames = 30

func startLargeScene(t *testing.T) *largeScene {
	s := &largeScene{
		manualLoop: &manualLoop{carried: make(chan struct{})},
		pool:       buffer.NewPool(t.Name(), 8<<20),
		received:   make(chan []byte, largeSceneFrames),
	}
	s.scratch.Relieve()
	protocol := &frontendtest.Lines{OnLine: func(_ frontend.Conn, frame *buffer.Buffer, data []byte) error {
		defer frame.Release()
		s.received <- bytes.Clone(data)
		return nil
	}}
	s.client = dial(t, listen(t, protocol, stream.Options{Loops: s.manualLoop, Pool: s.pool, LoopFrameBytesMax: 1 << 20}))
	<-s.carried
	return s
}

// exhaustPool takes all memory until release is called.
func (s *largeScene) exhaustPool() (release func()) {
	var all []*buffer.Buffer
	for size := 1 << 20; size >= 4<<10; size /= 2 {
		for b := s.pool.TryGet(size); b != nil; b = s.pool.TryGet(size) {
			all = append(all, b)
		}
	}
	return func() {
		for _, b := range all {
			b.Release()
		}
	}
}

// Frames of all sizes arrive in pieces that the loop has read ahead, as gnet and TLS do. At some point the connection may
// get a reason to move. Every frame reaches the session whole and in order.
func TestLargeFramesOnALoop(t *testing.T) {
	for seed := range uint64(60) {
		reason := []string{"none", "overload", "memory", "size"}[seed%4]
		t.Run(fmt.Sprint(reason, seed), func(t *testing.T) {
			s, source := startLargeScene(t), rand.NewChaCha8([32]byte{byte(seed)})
			random := rand.New(source)
			var frames [][]byte
			for i := range largeSceneFrames {
				size := random.IntN(1 << (6 + random.IntN(14)))
				switch {
				case reason == "size" && i == largeSceneFrames/2:
					size = 1 << 20
				case i >= largeSceneFrames-2:
					size = 600 << 10
				}
				frame := frontendtest.Line(size)
				_, _ = source.Read(frame[4:]) // it never fails
				frames = append(frames, frame)
			}
			rest := bytes.Join(frames, nil)
			troubleAt, release := 1<<20+random.IntN(len(rest)-1<<20), func() {}
			verdict := stream.Stay
			for len(rest) > 0 && verdict == stream.Stay {
				if len(rest) <= troubleAt {
					switch troubleAt = 0; reason {
					case "overload":
						s.scratch.Overload()
					case "memory":
						release = s.exhaustPool()
					}
				}
				n := min(len(rest), 1+random.IntN(1<<(10+random.IntN(7))))
				s.Write(rest[:n])
				rest = rest[n:]
				if verdict = s.light.Received(&s.scratch); s.Buffered() > 0 {
					t.Errorf("%d bytes that the loop has read are lost", s.Buffered())
				}
			}
			if moved := verdict == stream.Move; moved != (reason != "none") && reason != "memory" { // a block may be reused
				t.Errorf("the verdict is %v", verdict)
			}
			release()
			s.light.Start(s.socket)
			frontendtest.SendLines(t, s.client, rest)
			for i, want := range frames {
				frontendtest.Await(t, "the next frame has come", func() bool { return len(s.received) > 0 })
				if !bytes.Equal(<-s.received, want) {
					t.Fatalf("frame %d of %d bytes differs", i, len(want))
				}
			}
		})
	}
}

func TestSmallFramesStayOnAnOverloadedLoop(t *testing.T) {
	s := startLargeScene(t)
	defer s.light.Start(s.socket)
	for i, size := range []int{64 << 10, 100, 30 << 10} {
		if s.Write(frontendtest.Line(size)); s.light.Received(&s.scratch) != stream.Stay {
			t.Fatalf("frame %d has moved the connection", i)
		}
		s.scratch.Overload()
	}
}

func TestFirstLargeFrameLeavesAnOverloadedLoop(t *testing.T) {
	s := startLargeScene(t)
	defer s.light.Start(s.socket)
	s.scratch.Overload()
	var verdict stream.Verdict
	for piece := range slices.Chunk(frontendtest.Line(1 << 19)[:8<<10], 4<<10) {
		s.Write(piece)
		verdict = s.light.Received(&s.scratch)
	}
	if verdict != stream.Move {
		t.Errorf("the verdict is %v", verdict)
	}
}

func TestUnendedLongLineLeavesItsLoop(t *testing.T) {
	m := &manualLoop{carried: make(chan struct{})}
	dial(t, listen(t, lineSizes{closed: make(chan error, 1)}, stream.Options{Loops: m, LoopFrameBytesMax: 1 << 20}))
	<-m.carried
	defer m.light.Start(m.socket)
	for _, want := range []stream.Verdict{stream.Stay, stream.Move} {
		m.Write(make([]byte, 20<<10))
		if verdict := m.light.Received(&m.scratch); verdict != want {
			t.Fatalf("the verdict is %v, want %v", verdict, want)
		}
	}
}

func TestLoopReadsNothingAfterARejectedLargeFrame(t *testing.T) {
	m, frames := &manualLoop{carried: make(chan struct{})}, 0
	protocol := &frontendtest.Lines{OnLine: func(_ frontend.Conn, frame *buffer.Buffer, _ []byte) error {
		frame.Release()
		frames++
		return frontend.ErrMalformed
	}}
	dial(t, listen(t, protocol, stream.Options{Loops: m}))
	<-m.carried
	defer m.light.Start(m.socket)
	input := append(frontendtest.Line(40<<10), frontendtest.Line(100)...)
	for _, piece := range [][]byte{input[:100], input[100:]} {
		m.Write(piece)
		m.light.Received(&m.scratch)
	}
	if frames != 1 {
		t.Errorf("the session has received %d frames", frames)
	}
}

func TestWholeLargeFrameLeavesAnOverloadedLoop(t *testing.T) {
	s := startLargeScene(t)
	defer s.light.Start(s.socket)
	for _, want := range []stream.Verdict{stream.Stay, stream.Move} {
		s.Write(frontendtest.Line(64 << 10))
		if verdict := s.light.Received(&s.scratch); verdict != want {
			t.Fatalf("the verdict is %v, want %v", verdict, want)
		}
		s.scratch.Overload()
	}
}
