package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

func TestTopicsAreCreatedInBatchesUntilOneTimesOut(t *testing.T) {
	var topics []string
	for i := range 200 {
		topics = append(topics, fmt.Sprint("t", i))
	}
	var progress strings.Builder
	var sizes []int
	app := &application{timeout: time.Second}
	app.errorOutput = &progress
	created, err := app.createInBatches(append(topics, "t0"), -1, func(batch []string, _ time.Duration) (kadm.CreateTopicResponses, error) {
		sizes = append(sizes, len(batch))
		responses := kadm.CreateTopicResponses{}
		for _, topic := range batch {
			if responses[topic] = (kadm.CreateTopicResponse{NumPartitions: 10}); topic == "t70" {
				responses[topic] = kadm.CreateTopicResponse{Err: kerr.RequestTimedOut}
			}
		}
		return responses, nil
	})
	if err != nil || !slices.Equal(sizes, []int{11, 50, 50}) || !strings.HasPrefix(progress.String(), "creating topics: 10 of 200\n") {
		t.Errorf("batches of %v, progress %q, error %v", sizes, progress.String(), err)
	}
	for topic, want := range map[string]error{"t69": nil, "t70": kerr.RequestTimedOut, "t109": nil, "t110": errNotAttempted, "t199": errNotAttempted} {
		if response, ok := created[topic]; !ok || !errors.Is(response.Err, want) {
			t.Errorf("%s: %v, want %v", topic, response.Err, want)
		}
	}
}

func TestLargeTopicGetsMoreTime(t *testing.T) {
	app := &application{timeout: time.Second}
	_, err := app.createInBatches([]string{"wide"}, 5000, func(_ []string, timeout time.Duration) (kadm.CreateTopicResponses, error) {
		return nil, errors.New(timeout.String())
	})
	if err == nil || err.Error() != "10s" {
		t.Errorf("the timeout is %v, want 10s", err)
	}
}
