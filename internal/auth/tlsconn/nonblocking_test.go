package tlsconn

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
)

// detachedPair returns connections after their handshake. The server writes with write.
func detachedPair(t *testing.T, write func([]byte) (int, error)) (client, server *Conn) {
	client, server = pair(t, blockBytes)
	done := make(chan error)
	go func() { done <- client.Handshake() }()
	if err := errors.Join(server.Handshake(), <-done); err != nil {
		t.Fatal(err)
	}
	client.Detach(fullSocket)
	server.Detach(write)
	return client, server
}

func fullSocket([]byte) (int, error) { return -1, syscall.EAGAIN }

func TestShortWritesAndReadsKeepTheStream(t *testing.T) {
	source := rand.NewChaCha8([32]byte{})
	random, data := rand.New(source), make([]byte, 1<<20)
	_, _ = source.Read(data)
	var ciphertext, got []byte
	client, server := detachedPair(t, func(p []byte) (int, error) {
		if random.IntN(4) == 0 {
			return fullSocket(p)
		}
		p = p[:min(len(p), 1<<random.IntN(20))]
		ciphertext = append(ciphertext, p...)
		return len(p), nil
	})
	for rest := data; len(rest) > 0; {
		n, err := server.TryWrite(slices.Collect(slices.Chunk(rest, 1000+random.IntN(100_000))), len(rest))
		if rest = rest[n:]; err != nil || server.AwaitsRetry() != (len(rest) > 0) {
			t.Fatalf("%d bytes are left, AwaitsRetry is %v: %v", len(rest), server.AwaitsRetry(), err)
		}
		for piece := range slices.Chunk(ciphertext, 1<<random.IntN(18)) {
			if got, err = client.Decrypt(got, piece); err != nil {
				t.Fatal(err)
			}
			clear(piece) // a loop reuses it for another connection
		}
		if ciphertext = nil; len(got) < len(data)-len(rest) {
			t.Fatalf("%d bytes count as sent, but %d have arrived", len(data)-len(rest), len(got))
		}
	}
	if !bytes.Equal(got, data) {
		t.Errorf("received %d other bytes", len(got))
	}
}

func TestBacklogIsBounded(t *testing.T) {
	_, server := detachedPair(t, fullSocket)
	for range backlogBytesMax/1000 + 1 {
		_, _ = server.socket.Write(make([]byte, 1000)) // as crypto/tls answers a key update
	}
	if _, err := server.TryWrite([][]byte{{1}}, 1); !errors.Is(err, errBacklog) || server.socket.backlogged() {
		t.Errorf("%d bytes are kept: %v", len(server.socket.backlog), err)
	}
}

func TestDecryptKeepsRecordsBeyondItsBudget(t *testing.T) {
	var ciphertext []byte
	client, server := detachedPair(t, func(p []byte) (int, error) {
		ciphertext = append(ciphertext, p...)
		return len(p), nil
	})
	decrypt := func(records int) ([]byte, error) {
		ciphertext = nil
		for i := range records {
			_, _ = server.Write([]byte{byte(i)})
		}
		defer clear(ciphertext)
		return client.Decrypt(nil, ciphertext)
	}
	if got, err := decrypt(recordBudget); len(got) != recordBudget || err != nil {
		t.Fatalf("within the budget: %d records, %v", len(got), err)
	}
	if got, err := decrypt(recordBudget + 3); len(got) != recordBudget || err != ErrRecordBudget {
		t.Fatalf("beyond the budget: %d records, %v", len(got), err)
	}
	client.Attach(client.NetConn().(*detached).Conn)
	var rest [3]byte
	if _, err := io.ReadFull(client, rest[:]); err != nil || rest != [3]byte{0, 1, 2} {
		t.Errorf("the rest is %v: %v", rest, err)
	}
}
