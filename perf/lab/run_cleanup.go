package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ringlog/perf/ending"
	"ringlog/perf/watchdog"
)

// lastTryTimeout replaces the timeout for cleaning up on brokers that have already exceeded it.
const lastTryTimeout = 2 * time.Second

// cleanUp deletes a run's topics and groups, and says what it had to leave. Only topics that remain are an error.
func (r *run) cleanUp(ctx context.Context) (err error) {
	ctx, job := context.WithoutCancel(ctx), r.job
	if r.result.endedBy(ending.BrokerLost, ending.NoResponse) {
		job.Timeout = min(job.Timeout, lastTryTimeout)
	}
	if err = job.removeTopics(ctx); err != nil {
		r.noteLeftover("topic")
	}
	if groups := job.groups(); len(groups) > 0 && (errors.Is(err, watchdog.ErrTimeout) || job.deleteGroups(ctx, groups) != nil) {
		r.noteLeftover("group")
	}
	return err
}

func (r *run) noteLeftover(what string) {
	note := fmt.Sprintf("could not delete the %[1]ss named %[2]s*; remove them with `ringlog %[1]s delete`", what, r.job.Topic)
	r.result.Notes = append(r.result.Notes, note)
	r.progress(note)
}

// removeTopics also works after ctx has ended.
func (j *Job) removeTopics(ctx context.Context) error {
	if j.KeepTopic {
		return nil
	}
	err := watchdog.Within(context.WithoutCancel(ctx), j.stepTimeout(j.TotalPartitions()), func(ctx context.Context) error { return j.Driver.DeleteTopic(ctx, *j) })
	if err != nil {
		return fmt.Errorf("delete topic %s: %w", j.Topic, err)
	}
	return nil
}

func (j *Job) groupName(index int) string { return fmt.Sprintf("%s-%d", j.Topic, index) }

// groupFor is the Kafka group of those members of group whose first topic is topic.
func (j *Job) groupFor(group, topic string) string { return group + strings.TrimPrefix(topic, j.Topic) }

// groups returns the consumer groups that the job's driver creates on the brokers.
func (j *Job) groups() (names []string) {
	switch j.Driver.(type) {
	case kafkaDriver, nativeDriver:
		for _, topic := range j.topics()[:min(j.Consumers, j.topicCount())] {
			for i := range j.Groups {
				names = append(names, j.groupFor(j.groupName(i), topic))
			}
		}
	}
	return names
}

func (j *Job) deleteGroups(ctx context.Context, names []string) error {
	for chunk := range slices.Chunk(names, partitionsPerRequest) {
		err := j.withAdmin(ctx, len(chunk), func(ctx context.Context, admin *kadm.Client) error {
			responses, err := admin.DeleteGroups(ctx, chunk...)
			for _, response := range responses {
				if !errors.Is(response.Err, kerr.GroupIDNotFound) {
					err = cmp.Or(err, response.Err)
				}
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
