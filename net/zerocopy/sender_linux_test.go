package zerocopy

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"runtime"
	"syscall"
	"testing"

	"ringlog/buffer"
)

const needsSplice = "needs vmsplice, sock_diag and transparent huge pages, and a build without the race detector"

// link is a loopback connection with a Sender at one end.
type link struct {
	t      *testing.T
	sender *Sender
	out    *net.TCPConn
	in     net.Conn
}

func newSplicer(t *testing.T, pinnedPages int64) (*Splicer, *buffer.Pool) {
	pool := buffer.NewPool(t.Name(), 8*pageBytes)
	s, err := New(pool, pinnedPages*pageBytes)
	if err != nil {
		t.Log(err)
		t.Skip(needsSplice)
	}
	t.Cleanup(s.Close)
	b := pool.TryGet(pageBytes)
	defer b.Release()
	if _, n := pool.HugePage(b.Bytes()); n == 0 {
		t.Skip(needsSplice)
	}
	return s, pool
}

func connect(t *testing.T, s *Splicer, address string) *link {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	in, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	out, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = in.Close(), out.Close() })
	return &link{t, s.NewSender(out.LocalAddr(), out.RemoteAddr()), out.(*net.TCPConn), in}
}

// send writes all parts and returns how many bytes were spliced.
func (l *link) send(parts ...[]byte) (spliced int) {
	raw, _ := l.out.SyscallConn()
	size, sent := len(bytes.Join(parts, nil)), 0
	err := raw.Write(func(descriptor uintptr) bool {
		for sent < size {
			n, k, err := l.sender.Write(descriptor, parts, sent)
			if sent, spliced = sent+n, spliced+k; err != nil {
				return err != syscall.EAGAIN
			}
		}
		return true
	})
	if err != nil || sent != size {
		l.t.Errorf("sent %d of %d bytes: %v", sent, size, err)
	}
	return spliced
}

func (l *link) receive(size int) []byte {
	data := make([]byte, size)
	if _, err := io.ReadFull(l.in, data); err != nil {
		l.t.Error(err)
	}
	return data
}

func randomBuffer(pool *buffer.Pool, size int, seed byte) *buffer.Buffer {
	b := pool.TryGet(size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b.Bytes())
	return b
}

// stalledReaderSeesOldBytes sends from a page, reuses it, and only then reads.
func stalledReaderSeesOldBytes(t *testing.T) bool {
	s, pool := newSplicer(t, 4)
	l, b := connect(t, s, "127.0.0.1:0"), randomBuffer(pool, pageBytes, 1)
	want := bytes.Clone(b.Bytes()[:runBytesMin])
	if spliced := l.send(b.Bytes()[:runBytesMin]); spliced != runBytesMin {
		t.Fatalf("%d bytes were spliced", spliced)
	}
	b.Release()
	defer randomBuffer(pool, pageBytes, 2).Release()
	return bytes.Equal(l.receive(len(want)), want)
}

func TestAStalledReaderNeverSeesReusedMemory(t *testing.T) {
	if !stalledReaderSeesOldBytes(t) {
		t.Error("the reader received the page's next contents")
	}
}

func TestOnlyLongCachedRunsAreSpliced(t *testing.T) {
	s, pool := newSplicer(t, 4)
	huge, small := randomBuffer(pool, 2*pageBytes, 1).Bytes(), randomBuffer(pool, pageBytes/2, 2).Bytes()
	parts := [][]byte{[]byte("header"), huge[:100], nil, []byte("-"), huge[1:20_000], huge[30_000:], small, huge[7:], []byte("trailer")}
	want := bytes.Join(parts, nil)
	l := connect(t, s, "127.0.0.1:0")
	_ = l.out.SetWriteBuffer(100_000) // forces partial splices
	received := make(chan []byte)
	go func() { received <- l.receive(len(want)) }()
	long := len(parts[4]) + len(parts[5]) + len(parts[7])
	if spliced := l.send(parts...); spliced > long || spliced < long-2*runBytesMin {
		t.Errorf("%d bytes were spliced, want about %d", spliced, long)
	}
	if !bytes.Equal(<-received, want) {
		t.Error("the received bytes differ")
	}
}

func TestUnreadPagesCountAgainstTheLimit(t *testing.T) {
	s, pool := newSplicer(t, 2)
	var links []*link
	for i := range 3 {
		l, b := connect(t, s, "127.0.0.1:0"), randomBuffer(pool, pageBytes, 1)
		if spliced := l.send(b.Bytes()[:runBytesMin]); (spliced > 0) != (i < 2) {
			t.Errorf("stalled reader %d: %d bytes were spliced", i, spliced)
		}
		b.Release()
		links = append(links, l)
	}
	_ = links[0].out.Close() // the peer's receive queue still holds the page
	if s.pins.scan(); s.pins.count() != 2 || s.LimitedBytes() != runBytesMin {
		t.Errorf("%d pages are pinned and %d bytes were limited", s.pins.count(), s.LimitedBytes())
	}
	_ = links[0].in.Close()
	links[1].receive(runBytesMin)
	for s.pins.count() > 0 { // until the acknowledgement arrives
		s.pins.scan()
	}
}

func TestASocketThatCannotBeInspectedIsCopiedTo(t *testing.T) {
	s, pool := newSplicer(t, 2)
	l := connect(t, s, "127.0.0.1:0")
	l.sender = s.NewSender(l.out.LocalAddr(), l.out.LocalAddr())
	if spliced := l.send(randomBuffer(pool, pageBytes, 1).Bytes()[:runBytesMin]); spliced > 0 {
		t.Errorf("%d bytes were spliced", spliced)
	}
}

func TestCloseWaitsForABackgroundScan(t *testing.T) {
	s, err := New(nil, pageBytes)
	if err != nil {
		t.Skip(needsSplice)
	}
	h := &connect(t, s, "127.0.0.1:0").sender.holder
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // the scan does not start before Close blocks
	if !s.pins.add(h, 1, 0) {
		t.Error("the first page does not fit")
	}
	if s.Close(); s.pins.count() != 0 {
		t.Error("the scan has outlived its descriptor")
	}
}
