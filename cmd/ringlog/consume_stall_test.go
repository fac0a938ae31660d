package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/nativewire"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// droppingProxy closes each connection at the first request for which drops is true. Requests of both protocols begin
// with their length, which drops does not get.
type droppingProxy struct {
	net.Listener
	drops func(request []byte) bool
}

func newDroppingProxy(t *testing.T, drops func(request []byte) bool) droppingProxy {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return droppingProxy{listener, drops}
}

func (p droppingProxy) serve(target string) {
	for conn, err := p.Accept(); err == nil; conn, err = p.Accept() {
		go p.forward(conn, target)
	}
}

func (p droppingProxy) forward(conn net.Conn, target string) {
	defer conn.Close()
	upstream, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	defer upstream.Close()
	go io.Copy(conn, upstream)
	length := make([]byte, 4)
	for _, err := io.ReadFull(conn, length); err == nil; _, err = io.ReadFull(conn, length) {
		request := make([]byte, binary.BigEndian.Uint32(length))
		if _, err := io.ReadFull(conn, request); err != nil || p.drops(request) {
			return
		}
		_, _ = upstream.Write(slices.Concat(length, request))
	}
}

// The leader responds to everything else, so neither a ping nor a lookup of the ends reveals the failure.
func TestConsumeGivesUpOnALeaderThatDropsReads(t *testing.T) {
	t.Parallel()
	kafka := newDroppingProxy(t, func(request []byte) bool {
		key := kmsg.Key(binary.BigEndian.Uint16(request))
		return key == kmsg.Fetch || key == kmsg.ShareFetch
	})
	native := newDroppingProxy(t, func(request []byte) bool {
		kind := nativewire.Kind(request[0])
		return kind == nativewire.KindSubscribeV2 || kind == nativewire.KindExchange
	})
	broker, nativeAddress := ringlogtest.StartNative(t, ringlogtest.Options{Flags: []string{"--advertised-addr", kafka.Addr().String(),
		"--native-advertised-addr", native.Addr().String(), "--set", "group.initial.rebalance.delay.ms=0", "--set", "offsets.topic.num.partitions=1"}})
	go kafka.serve(broker.Address)
	go native.serve(nativeAddress)
	s := script{variables: map[string]string{"RINGLOG_BROKERS": kafka.Addr().String()}}
	succeed(t, s, "", "topic", "create", "orders")
	succeed(t, s, "a\n", "produce", "orders")
	for protocol, protocolFlags := range map[string]string{"kafka": "", "native": " --protocol native --native-addr " + native.Addr().String()} {
		for mode, flags := range map[string]string{
			"until": "--until end", "count": "--count 1", "group": "--until end --group g-" + protocol, "queue": "--count 1 --queue q-" + protocol,
		} {
			t.Run(protocol+" "+mode, func(t *testing.T) {
				t.Parallel()
				testenv.WithGrowingTimeout(t, 500*time.Millisecond, func(timeout time.Duration) error {
					ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second+4*timeout)
					defer cancel()
					line := fmt.Sprint("consume orders ", flags, protocolFlags, " --brokers ", kafka.Addr(), " --timeout ", timeout)
					command := exec.CommandContext(ctx, ringlogtest.Binary(t), strings.Fields(line)...)
					message, err := command.CombinedOutput()
					if err == nil || ctx.Err() != nil {
						t.Fatalf("consume did not give up: %v: %s", err, message)
					}
					code := exitCode(command.ProcessState.ExitCode())
					if code != exitUnreachable || !strings.Contains(string(message), "gave up") {
						return fmt.Errorf("exit code %d: %s", code, message)
					}
					return nil
				})
			})
		}
	}
}
