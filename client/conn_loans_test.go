package client

import (
	"bytes"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestLentBatchDoesNotChangeDuringWrite(t *testing.T) {
	for _, compression := range []string{"none", "snappy"} {
		synctest.Test(t, func(t *testing.T) {
			var held atomic.Bool
			resume, n := make(chan struct{}), new(fakeNetwork)
			n.onWrite = func(data []byte) {
				if len(data) < loanBytesMin || held.Swap(true) {
					return
				}
				before := bytes.Clone(data)
				n.reset()
				<-resume
				if !bytes.Equal(data, before) {
					t.Errorf("%s: the bytes changed during the write", compression)
				}
			}
			p := n.producer(n.connect(t, Config{}), ProducerConfig{Compression: compression})
			const records = 20
			for i := range records { // the later ones reuse the memory of the first
				value := make([]byte, 2*loanBytesMin)
				_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(value)
				_, err := p.Produce(t.Context(), Record{Topic: "t", Value: value})
				n.check(err)
			}
			close(resume)
			if !held.Load() || n.stored.Load() != records {
				t.Errorf("%s: held a write: %v; stored %d of %d records", compression, held.Load(), n.stored.Load(), records)
			}
		})
	}
}

func TestLoansAreWrittenInOrder(t *testing.T) {
	var written []byte
	n := &fakeNetwork{onWrite: func(data []byte) { written = append(written, data...) }}
	c := &conn{socket: &uplinkSocket{network: n, packets: make(chan packet, 1<<10)}}
	var out, want []byte
	for i, size := range []int{loanBytesMin, loanStepBytes, 2 * loanStepBytes, loanBytesMin, loanBytesMin} {
		header, lent := bytes.Repeat([]byte{byte(i)}, 1+i), bytes.Repeat([]byte{byte(100 + i)}, size)
		out = append(out, header...)
		c.writingLoans = append(c.writingLoans, loan{len(out), lent})
		want = append(append(want, header...), lent...)
	}
	out, want = append(out, "ping"...), append(want, "ping"...)
	count, err := c.writeWithLoans(out)
	if count != len(out) || err != nil || !bytes.Equal(written, want) || c.loansEnded.Load() != 5 {
		t.Errorf("wrote %d of %d bytes, %d of %d with loans, and ended %d loans: %v", count, len(out), len(written), len(want), c.loansEnded.Load(), err)
	}
}

// wrappedSocket is what a DialContext returns that meters or encrypts. It inherits the vectored write of its TCPConn.
type wrappedSocket struct {
	*net.TCPConn
	written bytes.Buffer
}

func (s *wrappedSocket) Write(data []byte) (int, error) { return s.written.Write(data) }

func TestLoansGoThroughTheWriteOfAWrappedSocket(t *testing.T) {
	socket := &wrappedSocket{TCPConn: new(net.TCPConn)}
	c := &conn{socket: &watchedSocket{Conn: socket}}
	c.reports.Store(true)
	c.writingLoans = []loan{{len("header "), []byte("batch ")}}
	_, err := c.writeWithLoans([]byte("header ping"))
	if got, want := socket.written.String(), "header batch ping"; got != want || err != nil {
		t.Errorf("Write got %q, want %q: %v", got, want, err)
	}
}
