package hostiletest

import (
	"encoding/binary"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// startSink starts a listener that is no broker: of eight requests it answers the probe behind three, which is what comes of
// spoiled ones at a broker too, and hangs up at the others. It returns its address, and what stops it once all have hung up.
func startSink() (address string, stop func(), err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, err
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			socket, err := listener.Accept()
			if err != nil {
				return // closed
			}
			serving.Go(func() { sink(socket) })
		}
	})
	return listener.Addr().String(), func() {
		_ = listener.Close()
		serving.Wait()
	}, nil
}

// sink serves one connection.
func sink(socket net.Conn) {
	defer socket.Close()
	if socket.SetDeadline(time.Now().Add(patience)) != nil {
		return
	}
	probeBytes := len(frameOf(at(0, kmsg.NewPtrApiVersionsRequest()), 0))
	came := make([]byte, 64<<10)
	for {
		n, err := socket.Read(came)
		if err != nil || n < probeBytes {
			return
		}
		correlationID := came[n-probeBytes+prefixBytes+4:][:4]
		if binary.BigEndian.Uint32(correlationID)%8 >= 3 {
			return
		}
		if _, err := socket.Write(append([]byte{0, 0, 0, 4}, correlationID...)); err != nil {
			return
		}
	}
}
