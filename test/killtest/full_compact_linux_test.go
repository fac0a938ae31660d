package killtest

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/test/kit/loopfs"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

const (
	oldValuesDisk  = 400 << 20
	oldValuesBytes = 256 << 10 // of a value
	oldValuesKeys  = 4         // so a mebibyte is live
	// oldValuesTotal is written in all, which is more than the disk has.
	oldValuesTotal = 600 << 20
)

// TestFullDiskOfOldValues fills a small disk with values that newer ones have replaced, in a topic that is not compacted yet.
// Produces are refused then. Once the topic is to be compacted they are taken again, without a restart: compaction makes
// room on the disk that is full, and goes on to do so.
func TestFullDiskOfOldValues(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	fs := loopfs.New(t, loopfs.Ext4, oldValuesDisk)
	broker := ringlogtest.Start(t, ringlogtest.Options{
		DataDirectory: filepath.Join(fs.Path, "data"),
		Flags:         []string{"--journal-bytes", "16MiB", "--set", "log.cleaner.backoff.ms=1000"},
	})
	const topic = "old-values"
	client := newOnceClient(t, broker.Address)
	admin := kadm.NewClient(client)
	policy, segment := "compact", fmt.Sprint(16<<20)
	if _, err := admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"segment.bytes": &segment}, topic); err != nil {
		t.Fatal(err)
	}
	noise := rand.NewChaCha8([32]byte{})
	acknowledged, refusals := [oldValuesKeys]uint64{}, 0
	for number := uint64(1); number*oldValuesBytes < oldValuesTotal; number++ {
		key := number % oldValuesKeys
		value := make([]byte, oldValuesBytes)
		_, _ = noise.Read(value) // a client compresses, and this must take its space
		binary.BigEndian.PutUint64(value, number)
		await(t, "room for a record on a disk of old values", func() bool {
			err := client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte{byte(key)}, Value: value}).FirstErr()
			if err == nil {
				return true
			}
			if refusals++; refusals == 1 {
				_, err := admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "cleanup.policy", Value: &policy}}, topic)
				if err != nil {
					t.Fatal(err)
				}
			}
			return false
		})
		acknowledged[key] = number
	}
	if refusals == 0 {
		t.Error("the disk was never full: this has shown nothing")
	}
	check := func() {
		t.Helper()
		reader := newClient(t, broker.Address, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		defer reader.Close()
		last := acknowledged[(oldValuesTotal/oldValuesBytes-1)%oldValuesKeys]
		found := [oldValuesKeys]uint64{}
		for newest := uint64(0); newest < last; {
			fetches := reader.PollFetches(t.Context())
			if err := fetches.Err(); err != nil {
				t.Fatal(err)
			}
			for record := range fetches.RecordsAll() {
				newest = binary.BigEndian.Uint64(record.Value)
				found[record.Key[0]] = newest
			}
		}
		if found != acknowledged {
			t.Errorf("the newest values are %v, acknowledged were %v", found, acknowledged)
		}
	}
	check()
	t.Logf("%d MiB through a disk of %d MiB: %d produces were refused, %.0f passes of compaction", oldValuesTotal>>20, oldValuesDisk>>20, refusals, broker.Metric("ringlog_engine_compactions_total"))
	broker.Kill()
	broker.Restart()
	check()
	broker.Stop()
}
