package main

import (
	"encoding/binary"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/test/kit/ringlogtest"
)

func TestGroupCommandsWaitForCoordinator(t *testing.T) {
	t.Parallel()
	proxy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer proxy.Close()
	broker := ringlogtest.Start(t, ringlogtest.Options{Flags: []string{"--advertised-addr", proxy.Addr().String(), "--set", "group.initial.rebalance.delay.ms=0"}})
	var rejections atomic.Int64
	go func() {
		for {
			client, err := proxy.Accept()
			if err != nil {
				return
			}
			go rejectFindCoordinator(client, broker.Address, &rejections)
		}
	}()
	s := script{variables: map[string]string{"RINGLOG_BROKERS": proxy.Addr().String()}}
	succeed(t, s, "", "topic", "create", "orders")
	succeed(t, s, "a\n", "produce", "orders")
	for name, arguments := range map[string][]string{
		"consume": {"consume", "orders", "--group", "a", "--count", "1"},
		"reset":   {"group", "reset", "b", "--topic", "orders", "--to", "start"},
		"delete":  {"group", "delete", "c", "--if-exists"},
	} {
		t.Run(name, func(t *testing.T) {
			rejections.Store(2)
			succeed(t, s, "", arguments...)
		})
	}
	rejections.Store(1 << 30)
	if _, message, code := s.execute(t, nil, "group", "delete", "c", "--timeout", "1s"); code == exitOK {
		t.Errorf("success without a coordinator: %s", message)
	}
}

// rejectFindCoordinator forwards a connection, but fails FindCoordinator while rejections remain.
func rejectFindCoordinator(client net.Conn, address string, rejections *atomic.Int64) {
	defer client.Close()
	broker, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer broker.Close()
	read := func(from net.Conn) []byte {
		var size uint32
		_ = binary.Read(from, binary.BigEndian, &size)
		frame, _ := io.ReadAll(io.LimitReader(from, int64(size)))
		return frame
	}
	write := func(to net.Conn, frame []byte) {
		_, _ = to.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...))
	}
	const headerBytes = 5 // correlation id and empty tags
	for request := read(client); len(request) >= 4; request = read(client) {
		write(broker, request)
		frame := read(broker)
		if len(frame) < headerBytes {
			return
		}
		if kmsg.Key(binary.BigEndian.Uint16(request)) == kmsg.FindCoordinator && rejections.Add(-1) >= 0 {
			response := kmsg.FindCoordinatorResponse{Version: int16(binary.BigEndian.Uint16(request[2:]))}
			if response.ReadFrom(frame[headerBytes:]) != nil {
				return
			}
			response.Coordinators[0].ErrorCode = kerr.CoordinatorNotAvailable.Code
			frame = response.AppendTo(frame[:headerBytes])
		}
		write(client, frame)
	}
}
