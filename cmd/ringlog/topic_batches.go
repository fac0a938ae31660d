package main

import (
	"errors"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

const (
	// batchPartitions is about how many partitions one CreateTopics request asks for.
	batchPartitions = 500
	// firstBatchTopics is the size of the request that finds out the broker's default number of partitions.
	firstBatchTopics = 10
)

// createInBatches creates topics with one request after another, so that the brokers never have a long backlog. It
// stops at a request that fails or times out, and gives the remaining topics an error. Only a failure of the first
// request is returned.
func (app *application) createInBatches(topics []string, partitions int32, create func([]string, time.Duration) (kadm.CreateTopicResponses, error)) (kadm.CreateTopicResponses, error) {
	created, repeats := kadm.CreateTopicResponses{}, map[string]int{}
	var distinct []string
	for _, topic := range topics {
		if repeats[topic]++; repeats[topic] == 1 {
			distinct = append(distinct, topic)
		}
	}
	progress := app.countProgress("creating topics")
	defer progress.done()
	for rest := distinct; len(rest) > 0; {
		size := firstBatchTopics
		if partitions > 0 {
			size = max(batchPartitions/int(partitions), 1)
		}
		size = min(size, len(rest))
		var batch []string
		for _, topic := range rest[:size] {
			for range repeats[topic] { // the broker rejects a repeated name
				batch = append(batch, topic)
			}
		}
		responses, err := create(batch, app.timeout*time.Duration(max((partitions-1)/batchPartitions+1, 1)))
		if err != nil && len(rest) == len(distinct) {
			return nil, err
		}
		for _, topic := range batch {
			created[topic] = kadm.CreateTopicResponse{Topic: topic, Err: err}
		}
		maps.Copy(created, responses)
		for _, response := range responses {
			if response.Err == nil && response.NumPartitions > 0 {
				partitions = response.NumPartitions
			} else if errors.Is(response.Err, kerr.RequestTimedOut) {
				err = response.Err
			}
		}
		if rest = rest[size:]; err != nil {
			for _, topic := range rest {
				created[topic] = kadm.CreateTopicResponse{Topic: topic, Err: errNotAttempted}
			}
			break
		}
		if len(rest) > 0 {
			progress.set(len(distinct)-len(rest), len(distinct))
		}
	}
	return created, nil
}

var errNotAttempted = errors.New("not attempted, because an earlier request failed; repeat the command with --if-not-exists")
