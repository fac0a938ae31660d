package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/meta"
)

// startReading starts a command and returns once it has printed a line.
func (s consumeSite) startReading(line string) (wait func() (exitCode, string)) {
	reader, writer := io.Pipe()
	_, wait = s.start(writer, line)
	s.t.Cleanup(func() { reader.Close() })
	_, err := bufio.NewReader(reader).ReadString('\n')
	s.check(err)
	go io.Copy(io.Discard, reader)
	return wait
}

func TestConsumeFailsWhenItsTopicIsDeleted(t *testing.T) {
	t.Parallel()
	deleting := func(recreate bool) func(consumeSite) {
		return func(s consumeSite) {
			s.run(exitOK, "", "topic create TOPIC-other")
			s.run(exitOK, "old\nfirst\n", "produce TOPIC -p 0")
			waits := map[string]func() (exitCode, string){}
			for _, flags := range []string{"", "-p 0", "-u 100", "-n 100", "TOPIC-other", "-g TOPIC -f -1", "-g TOPIC-until -u 100", "-g TOPIC-both TOPIC-other"} {
				waits[flags] = s.startReading("consume TOPIC " + flags)
			}
			s.run(exitOK, "", "topic delete TOPIC --yes")
			if recreate {
				s.run(exitOK, "", "topic create TOPIC -p 2")
			}
			for flags, wait := range waits {
				code, complaint := wait()
				if code != exitNotFound {
					s.t.Errorf("with %q: exit code %d: %s", flags, code, complaint)
				}
				requireAll(s.t, complaint, s.topic)
			}
			if recreate { // no offset of the old topic applies to the new one
				s.run(exitOK, "a\nb\nc\n", "produce TOPIC -p 0")
				s.expect("consume TOPIC -g TOPIC -u end", "a\nb\nc\n")
			}
		}
	}
	overBothProtocols(t, map[string]func(consumeSite){"deleted": deleting(false), "recreated": deleting(true)})
}

func TestQueueWorkerWarnsOfDeletedTopic(t *testing.T) {
	t.Parallel()
	overBothProtocols(t, map[string]func(consumeSite){"jobs": func(s consumeSite) {
		s.run(exitOK, "first\n", "produce TOPIC")
		ctx, cancel := context.WithTimeout(s.t.Context(), patience)
		defer cancel()
		reader, writer := io.Pipe()
		go func() {
			run(ctx, environment{output: writer, errorOutput: writer, variable: func(string) string { return "" }}, s.arguments("consume TOPIC --queue TOPIC"))
			writer.Close()
		}()
		var printed strings.Builder
		for lines := bufio.NewScanner(io.TeeReader(reader, &printed)); lines.Scan(); {
			if lines.Text() == "first" {
				s.run(exitOK, "", "topic delete TOPIC --yes")
			} else if strings.Contains(lines.Text(), "was deleted") {
				cancel()
			}
		}
		requireAll(s.t, printed.String(), "topic "+s.topic+" was deleted; waiting")
	}})
}

func TestDeletedTopicFailsOnlyARunThatStillReadsIt(t *testing.T) {
	c := consumeRun{spans: map[topicPartition]*span{{"unfinished", 0}: {}}, deleted: make(chan string, 1)}
	for topic, fails := range map[string]bool{"finished": false, "unfinished": true} {
		c.deleted <- topic
		if err := c.checkDeleted(); (err != nil) != fails {
			t.Errorf("%s: %v", topic, err)
		}
	}
}

func TestDeletionsAreToldFromStaleMetadataAndOutages(t *testing.T) {
	// Each character is the result of a check: a topic's id, - for no topic, or ! for an error.
	for checks, want := range map[string]int{"a--a--a": 0, "abbabba": 0, "a!!!!!a": 0, "a-------": 1, "a-bb": 1, "a-!-!-": 1, "a---b---": 2} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			left, reports := checks, 0
			reportDeletions(ctx, func(context.Context, string) (topicState, error) {
				check := byte('!')
				if left != "" {
					check, left = left[0], left[1:]
				}
				switch check {
				case '!':
					return topicState{}, io.EOF
				case '-':
					return topicState{}, nil
				}
				return topicState{meta.TopicID{check}, 1}, nil
			}, "jobs", func() { reports++ })
			if reports != want {
				t.Errorf("%s: %d deletions, want %d", checks, reports, want)
			}
		})
	}
}

func TestConsumeEndsWhereNoRecordIs(t *testing.T) {
	t.Parallel()
	overBothProtocols(t, map[string]func(consumeSite){"aborted": func(s consumeSite) {
		s.run(exitOK, "kept\n", "produce TOPIC -p 0")
		end := s.begin("aborted")
		open, later := s.client(kgo.TransactionalID(s.topic), kgo.TransactionTimeout(patience)), time.Now().Add(time.Millisecond)
		s.check(open.BeginTransaction())
		s.check(open.ProduceSync(s.t.Context(), &kgo.Record{Timestamp: later}).FirstErr())
		end(kgo.TryAbort) // its marker is after the end
		untilOpen := fmt.Sprint("consume TOPIC -u @", later.UnixMilli())
		s.expect(untilOpen, "kept\n")
		s.expect("consume TOPIC -u 2 -p 0", "kept\n")
		s.expect(untilOpen+" -g TOPIC", "kept\n")
		s.expect(untilOpen+" -g TOPIC", "")
	}})
}

func TestConsumeExplainsMisleadingPositions(t *testing.T) {
	t.Parallel()
	overBothProtocols(t, map[string]func(consumeSite){"positions": func(s consumeSite) {
		s.run(exitOK, "a\nb\nc\n", "produce TOPIC -p 0")
		for _, c := range []struct {
			flags             string
			code              exitCode
			output, complaint string
		}{
			{"-f 1 -u 2", exitOK, "b\n", ""},
			{"-f -3 -u -1", exitOK, "a\nb\n", ""},
			{"-f 2 -u 1", exitOK, "", "--from 2 is after --until 1"},
			{"-f -1 -u -3", exitOK, "", "--from -1 is after --until -3"},
			{"-f 1h -u 2h", exitOK, "", "--from 1h is after --until 2h"},
			{"-u 2200-01-01 -n 3", exitOK, "a\nb\nc\n", "waiting for --until 2200-01-01"},
			{"-f 2200-01-01 -u end", exitOK, "", "--from 2200-01-01 is in the future"},
			{"-f stored", exitUsage, "", "--group"},
			{"-u e@1777636800000", exitUsage, "", "--until @TIME"},
			{"-f %s", exitUsage, "", "--format"},
		} {
			output, complaint := s.run(c.code, "", "consume TOPIC -p 0 "+c.flags)
			expect(s.t, c.flags, output, c.output)
			expectComplaint(s.t, c.flags, complaint, c.complaint)
		}
	}})
}
