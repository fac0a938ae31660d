// Package mirrortest tests mirrors between real broker processes. Package clienttest uses its helpers with Apache Kafka as the source.
package mirrortest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/broker/mirror"
)

// Name is that of the mirror in every test.
const Name = "east"

// Site is a cluster as its clients see it.
type Site struct {
	*testing.T
	Ctx     context.Context
	Brokers string
	Admin   *kadm.Client
	binary  string
}

// NewSite returns a site whose commands run binary.
func NewSite(t *testing.T, binary string, brokers ...string) *Site {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	t.Cleanup(cancel)
	s := &Site{T: t, Ctx: ctx, Brokers: strings.Join(brokers, ","), binary: binary}
	s.Admin = kadm.NewClient(s.Client())
	return s
}

// Client returns a client that is closed with the test.
func (s *Site) Client(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(strings.Split(s.Brokers, ",")...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.UnknownTopicRetries(-1),
		kgo.MetadataMinAge(20 * time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }), kgo.RequestRetries(2000),
		kgo.RetryTimeout(devcluster.Timeout), kgo.FetchMaxWait(200 * time.Millisecond), kgo.WithContext(s.Ctx), kgo.DisableClientMetrics(),
	}, options...)...)
	s.Check(err)
	s.Cleanup(client.Close)
	return client
}

// Check ends the test on an error.
func (s *Site) Check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// Until polls check until it returns nil.
func (s *Site) Until(what string, check func() error) {
	s.Helper()
	s.Check(devcluster.Await(s.Ctx, what, func(context.Context) error { return check() }))
}

// Try runs `ringlog mirror VERB` for the mirror. Its error has what the command printed.
func (s *Site) Try(verb string, flags ...string) (response mirror.Response, err error) {
	command := exec.CommandContext(s.Ctx, s.binary, append([]string{"mirror", verb, Name, "--json", "--brokers", s.Brokers, "--timeout", "60s"}, flags...)...)
	var stdout, stderr bytes.Buffer
	command.Stdout, command.Stderr = &stdout, &stderr
	if err := command.Run(); err != nil {
		return response, fmt.Errorf("mirror %s: %w: %s%s", verb, err, &stdout, &stderr)
	}
	return response, json.Unmarshal(stdout.Bytes(), &response)
}

// Mirror is Try for a command that must succeed.
func (s *Site) Mirror(verb string, flags ...string) mirror.Response {
	s.Helper()
	response, err := s.Try(verb, flags...)
	s.Check(err)
	return response
}

// rejects checks that a command fails with the text.
func (s *Site) rejects(text, verb string, flags ...string) {
	s.Helper()
	if _, err := s.Try(verb, flags...); err == nil || !strings.Contains(err.Error(), text) {
		s.Fatalf("mirror %s %v: %v, want an error with %q", verb, flags, err, text)
	}
}

// Copy creates the mirror for all topics and groups of source.
func (s *Site) Copy(source *Site, flags ...string) {
	s.Helper()
	if !slices.Contains(flags, "--interval") {
		flags = append([]string{"--interval", "200ms"}, flags...)
	}
	flags = append([]string{"--source", source.Brokers}, flags...)
	for _, selection := range []string{"--topics", "--groups"} {
		if !slices.Contains(flags, selection) {
			flags = append(flags, selection, ".*")
		}
	}
	s.Mirror("create", flags...)
}

// Await waits until the status of a topic satisfies done.
func (s *Site) Await(topic string, done func(mirror.TopicStatus) bool) (found mirror.TopicStatus) {
	s.Helper()
	client := s.Client()
	defer client.Close()
	s.Until("topic "+topic, func() error {
		response, err := mirror.Send(s.Ctx, client, mirror.Request{Op: mirror.OpStatus, Name: Name, Select: topic})
		if err == nil && response.Error == "" {
			if found = response.Mirrors[0].Topics[0]; done(found) {
				return nil
			}
		}
		text, _ := json.Marshal(response)
		return fmt.Errorf("%v %s", err, text)
	})
	return found
}

// AwaitState waits until a topic has the state.
func (s *Site) AwaitState(topic string, state mirror.State) mirror.TopicStatus {
	s.Helper()
	return s.Await(topic, func(t mirror.TopicStatus) bool { return t.State == state })
}

// AwaitEnd waits until partition 0 of a topic is mirrored up to end.
func (s *Site) AwaitEnd(topic string, end int64) mirror.TopicStatus {
	s.Helper()
	return s.Await(topic, func(t mirror.TopicStatus) bool { return t.State == mirror.StateMirroring && t.Partitions[0].End == end })
}

// CreateTopic takes settings as name=value.
func (s *Site) CreateTopic(name string, partitions int32, settings ...string) {
	s.Helper()
	configs := map[string]*string{}
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		configs[name] = &value
	}
	_, err := s.Admin.CreateTopic(s.Ctx, partitions, -1, configs, name)
	s.Check(err)
}

// Read returns the records and markers that a read-committed consumer sees, by partition. No transaction may stay open.
func (s *Site) Read(topic string) map[int32][]*kgo.Record {
	s.Helper()
	var ends kadm.ListedOffsets
	s.Until("the ends of "+topic, func() (err error) {
		if ends, err = s.Admin.ListEndOffsets(s.Ctx, topic); err == nil {
			err = ends.Error()
		}
		return err
	})
	client := s.Client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	defer client.Close()
	ctx, cancel := context.WithTimeout(s.Ctx, devcluster.Timeout)
	defer cancel()
	read := map[int32][]*kgo.Record{}
	for partition, end := range ends[topic] {
		for end.Offset > 0 && (len(read[partition]) == 0 || read[partition][len(read[partition])-1].Offset < end.Offset-1) {
			client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { read[r.Partition] = append(read[r.Partition], r) })
			if ctx.Err() != nil {
				s.Fatalf("%s-%d at %s: read %d records, and not offset %d", topic, partition, s.Brokers, len(read[partition]), end.Offset-1)
			}
		}
	}
	return read
}

// offsetOf names an offset of partition 0.
func offsetOf(topic string, offset int64) (offsets kadm.Offsets) {
	offsets.AddOffset(topic, 0, offset, -1)
	return offsets
}
