package server

import (
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/frontend/kafka"
	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/test/kit/ringlogtest"
)

func TestHeldNodeKeepsItsConnectionLimits(t *testing.T) {
	for setting, admits := range map[string]bool{
		"max.connections.per.ip.overrides=127.0.0.1:1": true,
		"max.connections.per.ip.overrides=127.0.0.1:0": false,
		"listener.name.plaintext.max.connections=0":    false,
	} {
		config := Config{DataDir: t.TempDir(), KafkaAddr: "127.0.0.1:0"}
		name, value, _ := strings.Cut(setting, "=")
		mustSucceed(t, config.Set(name, value))
		config.EnsureDefaults()
		resolved, err := config.resolve()
		mustSucceed(t, err)
		resolved.authority.Image = meta.NewImage
		s := &Server{config: resolved}
		s.metadata.hold.listeners, err = s.listenForStatus(t.Context(), meta.NewImage(), kafka.Options{Health: &s.metadata.hold})
		mustSucceed(t, err)
		conn, err := net.Dial("tcp", s.metadata.hold.listeners[0].Addr().String())
		if err == nil {
			_, err = ringlogtest.Exchange[*kmsg.ApiVersionsResponse](conn, kmsg.NewPtrApiVersionsRequest())
			_ = conn.Close()
		}
		if s.metadata.hold.release(); admits != (err == nil) {
			t.Errorf("%s: %v", setting, err)
		}
	}
}

func TestNodeThatIsHeldAgainListensAgain(t *testing.T) {
	config := Config{DataDir: t.TempDir(), KafkaAddr: "127.0.0.1:0"}
	config.EnsureDefaults()
	resolved, err := config.resolve()
	mustSucceed(t, err)
	resolved.authority.Image = meta.NewImage
	s := newServer(resolved)
	stored := raftctl.Survivor{SurvivorHistory: &meta.SurvivorHistory{Image: meta.NewImage()}}
	for round := range 2 {
		mustSucceed(t, s.metadata.announceConflict(t.Context(), &stored, nil, &MetadataConflict{}))
		if len(s.metadata.hold.listeners) == 0 {
			t.Errorf("hold %d has no listener", round)
		}
		s.metadata.hold.release()
	}
}
