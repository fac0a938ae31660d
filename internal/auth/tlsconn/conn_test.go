package tlsconn

import (
	"bytes"
	"crypto/tls"
	"io"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"ringlog/internal/auth/devcert"
	"ringlog/internal/base/limits"
	"ringlog/test/kit/testenv"
)

// wire counts calls and returns at most readMax bytes per read.
type wire struct {
	net.Conn
	readMax, reads, writes int
}

func (w *wire) Read(p []byte) (int, error) {
	w.reads++
	return w.Conn.Read(p[:min(len(p), w.readMax)])
}

func (w *wire) Write(p []byte) (int, error) {
	w.writes++
	return w.Conn.Write(p)
}

func pair(t *testing.T, readMax int) (client, server *Conn) {
	certificate, err := devcert.Issue(filepath.Join(t.TempDir(), "pem"), "test", time.Now().Add(time.Hour), nil)
	if err != nil {
		t.Fatal(err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{*certificate}, InsecureSkipVerify: true, SessionTicketsDisabled: true}
	a, b := net.Pipe()
	t.Cleanup(func() { _ = b.Close() })
	return Client(&wire{Conn: a, readMax: blockBytes}, config, "localhost:1"), Server(&wire{Conn: b, readMax: readMax}, config)
}

// transfer sends 1 MiB and returns the number of socket calls that it took.
func transfer(t *testing.T, partBytes, readMax int) (writes, reads int) {
	client, server := pair(t, readMax)
	data, sent := make([]byte, 1<<20), make(chan int64)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	go func() {
		n, _ := client.WriteParts(slices.Collect(slices.Chunk(data, partBytes)), 3)
		_ = client.Close()
		sent <- n
	}()
	got, err := io.ReadAll(server)
	if err != nil || !bytes.Equal(got, data[3:]) || <-sent != int64(len(got)) {
		t.Fatalf("parts of %d, reads of %d: received %d bytes, %v", partBytes, readMax, len(got), err)
	}
	if server.socket.in != nil || client.socket.out != nil {
		t.Error("a block was not returned")
	}
	return client.NetConn().(*wire).writes, server.NetConn().(*wire).reads
}

func TestRecordsShareSocketCalls(t *testing.T) {
	for _, partBytes := range []int{7, 50_000, 1 << 20} {
		if writes, reads := transfer(t, partBytes, blockBytes); writes > 12 || reads > 24 {
			t.Errorf("parts of %d: %d writes and %d reads for at least 64 records", partBytes, writes, reads)
		}
	}
}

func TestReadsThatSplitHeaders(t *testing.T) {
	for _, readMax := range []int{13, recordBytes + 23} {
		transfer(t, 1000, readMax)
	}
}

func TestWithoutFreeBlocks(t *testing.T) {
	testenv.ExpectLimitReached(t, limits.TLSBuffers)
	liveBlocks.Add(blocksMax)
	defer liveBlocks.Add(-blocksMax)
	freeBlocks = sync.Pool{}
	if writes, _ := transfer(t, 1000, blockBytes); writes < 64 {
		t.Errorf("%d writes: a block was allocated above the limit", writes)
	}
}

func TestCloseInterruptsWrite(t *testing.T) {
	client, server := pair(t, 100)
	var closer sync.WaitGroup
	defer closer.Wait()
	closer.Go(func() {
		_, _ = server.Read(make([]byte, 1))
		_ = client.Close()
	})
	if _, err := client.Write(make([]byte, 50_000)); err == nil {
		t.Error("a write that was never read succeeded")
	}
}
