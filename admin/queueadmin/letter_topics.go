package queueadmin

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/meta"
)

const (
	letterTopicSetting = "errors.deadletterqueue.group.enable"
	queuesNamedMax     = 5
	warningTimeout     = 5 * time.Second
)

// WarnOfLetterTopics says, for each of the topics that a queue writes its dead letters to, what its deletion would do.
// It knows only the queues that the user may describe. It ignores failures and gives up after warningTimeout, so
// that a broker that is down does not prevent a deletion.
func WarnOfLetterTopics(ctx context.Context, client *kgo.Client, topics ...string) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, warningTimeout)
	defer cancel()
	admin := kadm.NewClient(client)
	described, err := admin.DescribeTopicConfigs(ctx, topics...) // fails if the user may delete a topic, but not see its settings
	takesLetters := func(topic kadm.ResourceConfig) bool {
		enabled := func(c kadm.Config) bool {
			return c.Key == letterTopicSetting && strings.EqualFold(c.MaybeValue(), "true")
		}
		return slices.ContainsFunc(topic.Configs, enabled)
	}
	if err == nil && !slices.ContainsFunc(described, takesLetters) {
		return nil
	}
	listed, _ := admin.ListGroupsByType(ctx, []string{GroupType})
	writers := map[string][]string{}
	for _, group := range listed.Groups() {
		if q, err := DescribeBacklog(ctx, client, group); err == nil {
			writers[q.DeadLetterTopic] = append(writers[q.DeadLetterTopic], group)
		}
	}
	for _, topic := range topics {
		if queues := writers[topic]; len(queues) > 0 {
			warnings = append(warnings, LetterTopicWarning(topic, queues))
		}
	}
	return warnings
}

// LetterTopicWarning is the warning before the deletion of the dead-letter topic of some queues, or "" for none.
func LetterTopicWarning(topic string, queues []string) string {
	if len(queues) == 0 {
		return ""
	}
	named := "queue"
	if len(queues) > 1 {
		named = "queues"
	}
	separator := " "
	for _, queue := range queues[:min(len(queues), queuesNamedMax)] {
		named += separator + strconv.Quote(queue)
		separator = ", "
	}
	if len(queues) > queuesNamedMax {
		named += fmt.Sprintf(" and %d more", len(queues)-queuesNamedMax)
	}
	return fmt.Sprintf("%s is the dead-letter topic of %s. Its letters may be the only copies of jobs that retention has removed. "+
		"Without it, jobs that die stay unfinished and can hold up their queue, until you create it again or unset %s.", topic, named, meta.ShareDeadLetterTopic.Name)
}
