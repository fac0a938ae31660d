package server

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestAdvertisedAddressWithoutListener(t *testing.T) {
	t.Chdir(t.TempDir())
	for text, warns := range map[string]bool{
		"advertised.listeners=PLAINTEXT://192.0.2.7:9092":                           true,
		"advertised.listeners=PLAINTEXT://localhost:29092":                          true,
		"advertised.listeners=PLAINTEXT://localhost:9092":                           false,
		"advertised.listeners=PLAINTEXT://192.0.2.7:9092\nlisteners=127.0.0.1:9092": false,
		"": false,
	} {
		got := loadSources(t, "a.properties", text, "")
		if requireParts(t, got, "listeners=127.0.0.1:9092 "); strings.Contains(got, "warning listeners severe=true") != warns {
			t.Errorf("%q: %s", text, got)
		}
	}
}

func TestGenerousMessageLimitWarns(t *testing.T) {
	t.Chdir(t.TempDir())
	const generous = "message.max.bytes=200000000\nreplica.fetch.max.bytes=200000000\nmax.request.size=200000000\n"
	for text, want := range map[string]string{
		"memory=4GiB":   "socket.request.max.bytes allows; the effective limit is 104857600 bytes",
		"memory=256MiB": "memory allows; the effective limit is 67104768 bytes",
		"memory=4GiB\nsocket.request.max.bytes=2147483647": "the storage engine allows; the effective limit is 134213632 bytes",
	} {
		requireParts(t, loadSources(t, "a.properties", generous+text, ""), "warning message.max.bytes", want)
	}
	if got := loadSources(t, "a.properties", "message.max.bytes=104857600\nmemory=1GiB", ""); strings.Contains(got, "warning") || strings.Contains(got, "error") {
		t.Error(got)
	}
}

// The broker starts with every size limit at its maximum, and the limit in the warning is the one that applies.
func TestEffectiveMessageLimit(t *testing.T) {
	t.Parallel()
	overrides := []string{"data-dir=" + t.TempDir(), "listeners=127.0.0.1:0", "admin-addr=off", "memory=64MiB"}
	for _, name := range strings.Fields("message.max.bytes socket.request.max.bytes fetch.max.bytes log.segment.bytes replica.fetch.max.bytes offset.metadata.max.bytes telemetry.max.bytes") {
		overrides = append(overrides, name+"=2147483647")
	}
	c, err := Sources{Overrides: overrides}.Load()
	mustSucceed(t, err)
	const limit = 16<<20 - 4096
	requireParts(t, fmt.Sprint(c.Warnings(t.Context())), fmt.Sprint("effective limit is ", limit), "effective limit is 32767")
	c.Logger = slog.New(slog.DiscardHandler)
	s, err := Start(t.Context(), c)
	mustSucceed(t, err)
	defer func() { mustSucceed(t, s.Shutdown(t.Context())) }()
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Addr().String()), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("large"),
		kgo.ProducerBatchMaxBytes(2*limit), kgo.ProducerBatchCompression(kgo.NoCompression()))
	mustSucceed(t, err)
	defer client.Close()
	mustSucceed(t, client.ProduceSync(t.Context(), kgo.SliceRecord(make([]byte, limit-100))).FirstErr())
	if err := client.ProduceSync(t.Context(), kgo.SliceRecord(make([]byte, limit))).FirstErr(); !errors.Is(err, kerr.MessageTooLarge) {
		t.Errorf("above the limit: %v", err)
	}
}
