package server

import (
	"bytes"
	"log/slog"
	"runtime/debug"
	"strings"
	"testing"

	"ringlog/buffer"
	"ringlog/engine/disk/backend"
	"ringlog/frontend"
	"ringlog/frontend/frontendtest"
	"ringlog/net/stream"
)

func TestTheLoggedNetworkEngineServes(t *testing.T) {
	root := t.TempDir() // a subtest's path may have a comma
	for _, row := range []struct {
		settings, logged, onStack string
	}{
		{"log.dirs=DIR/a,DIR/b", `engine=gnet reason="there are several disks"`, "panjf2000/gnet"},
		{"shards=2 io=uring", "engine=hosted", "loop.(*member)"},
		{"shards=1 io=portable", `engine=gnet reason="the disk backend cannot run event loops"`, "panjf2000/gnet"},
		{"shards=1 io=uring", "engine=hosted", "loop.(*member)"},
		{"io=uring ringlog.network.engine=gnet", `engine=gnet reason="selected by ringlog.network.engine"`, "panjf2000/gnet"},
		{"io=uring ringlog.network.engine=gnet ringlog.cpu.affinity=auto",
			`engine=gnet reason="selected by ringlog.network.engine, so ringlog.cpu.affinity pins only the shards"`, "panjf2000/gnet"},
		{"ringlog.network.engine=stream", `engine=stream reason="selected by ringlog.network.engine"`, "stream.(*connection)"},
	} {
		if strings.Contains(row.settings, "uring") && backend.Probe() != nil {
			continue
		}
		t.Run(row.settings, func(t *testing.T) {
			config := testConfig(t, t.TempDir())
			for setting := range strings.FieldsSeq(row.settings) {
				name, value, _ := strings.Cut(setting, "=")
				if err := config.Set(name, strings.ReplaceAll(value, "DIR", root)); err != nil {
					t.Fatal(err)
				}
			}
			var log bytes.Buffer
			config.Logger = slog.New(slog.NewTextHandler(&log, nil))
			s := start(t, config)
			stacks := make(chan []byte, 1)
			protocol := &frontendtest.Lines{OnLine: func(_ frontend.Conn, frame *buffer.Buffer, _ []byte) error {
				frame.Release()
				stacks <- debug.Stack()
				return nil
			}}
			l, err := s.listen(t.Context(), "127.0.0.1:0", stream.Options{Protocol: protocol, Pool: buffer.NewPool(t.Name(), 16<<20)})
			if err != nil {
				t.Fatal(err)
			}
			conn := frontendtest.DialLines(t, l.Addr())
			frontendtest.SendLines(t, conn, frontendtest.Line(10))
			if stack := <-stacks; !bytes.Contains(stack, []byte(row.onStack)) {
				t.Errorf("the request was not received by %s:\n%s", row.onStack, stack)
			}
			conn.Close()
			_ = l.Shutdown(t.Context())
			if stop(t, s); !strings.Contains(log.String(), "msg=network "+row.logged) {
				t.Errorf("the log lacks %s:\n%s", row.logged, &log)
			}
		})
	}
}
