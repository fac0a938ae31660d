package replication

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"log/slog"
	"testing"

	"ringlog/engine"
	"ringlog/engine/replica"
	"ringlog/internal/base/limits"
	"ringlog/test/kit/testenv"
)

func startIdleService() *Service {
	return Start(Options{Engine: new(engine.Engine), Logger: slog.New(slog.DiscardHandler), Disk: func() DiskHealth { return DiskHealth{} }, LeaseValid: func() bool { return true }}, 4, nil)
}

func TestNoFrameFollowsOneThatWasDropped(t *testing.T) {
	testenv.ExpectLimitCount(t, limits.ReplicationSendQueue, 1)
	s := startIdleService()
	defer s.Close()
	c := newConnection(s.ctx)
	for range sendQueueMax + 2 {
		c.Send(newFrame())
	}
	<-c.queue
	if c.Send(newFrame()); len(c.queue) != sendQueueMax-1 || c.ctx.Err() == nil {
		t.Errorf("%d frames are queued, and the connection's state is %v", len(c.queue), c.ctx.Err())
	}
}

func TestClosedServiceConfirmsNothing(t *testing.T) {
	s := startIdleService()
	s.Close()
	s.Each(func(*Node) { t.Error("the node was used after Close") })
	if err := s.Await(t.Context(), Wait{}); !errors.Is(err, replica.ErrNotLeader) {
		t.Errorf("the wait ended with %v", err)
	}
}

func TestInvalidFramesWithAValidChecksumAreRejected(t *testing.T) {
	body := func(f *Frame) []byte {
		var encoded bytes.Buffer
		_, _ = f.WriteTo(&encoded)
		return encoded.Bytes()[headerBytes:]
	}
	valid := body(&Frame{entries: []entry{{kind: kindClose}}})
	tooMany := make([]entry, frameEntriesMax+1)
	for i := range tooMany {
		tooMany[i].kind = kindClose
	}
	for name, body := range map[string][]byte{
		"newer version":    append([]byte{wireVersion + 1}, valid[1:]...),
		"missing field":    valid[:len(valid)-1],
		"unknown lane":     body(&Frame{lane: laneCount}),
		"no kind":          body(&Frame{entries: []entry{{}}}),
		"unknown kind":     body(&Frame{entries: []entry{{kind: 255}}}),
		"too many entries": body(&Frame{entries: tooMany}),
		"too many bytes":   body(&Frame{entries: []entry{{kind: kindUpdate, bytes: 1<<payloadBitsMax + 1}}}),
	} {
		header := make([]byte, headerBytes)
		binary.LittleEndian.PutUint32(header, uint32(len(body)))
		binary.LittleEndian.PutUint32(header[4:], crc32.Checksum(body, castagnoli))
		if _, err := ReadFrame(bytes.NewReader(append(header, body...))); !errors.Is(err, errMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
