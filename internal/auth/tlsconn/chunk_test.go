package tlsconn

import (
	"bytes"
	"math/rand/v2"
	"runtime"
	"testing"
)

func TestWriteChunkWithoutABlockFollowsTheBacklog(t *testing.T) {
	client, server := detachedPair(t, fullSocket)
	data := make([]byte, 200<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	sent, _ := server.TryWrite([][]byte{data}, len(data))
	liveBlocks.Add(2 * blocksMax)
	defer liveBlocks.Add(-2 * blocksMax)
	runtime.GC() // two collections empty freeBlocks
	runtime.GC()
	var ciphertext bytes.Buffer
	for sent < len(data) {
		n, err := server.WriteChunk(&ciphertext, [][]byte{data}, sent)
		if sent += n; err != nil || n > recordBytes {
			t.Fatalf("took %d bytes: %v", n, err)
		}
	}
	if got, err := client.Decrypt(nil, ciphertext.Bytes()); err != nil || !bytes.Equal(got, data) {
		t.Errorf("received %d other bytes: %v", len(got), err)
	}
}
