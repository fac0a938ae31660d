// Package retention finds the records that a change of settings would delete, so that commands and the console can ask first.
//
// Check works in three steps. settings.go resolves each affected topic's configuration before and after the change.
// limits.go compares the two and keeps the limits that become stricter. count.go asks the leaders how many records
// are past those limits. Counts are estimates, because logs are deleted in whole segments. A count that fails is
// reported as a loss of unknown size.
//
// This package is implementation, and can change in any release.
package retention

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/meta"
)

// topicsNamedMax is how many topics Describe lists.
const topicsNamedMax = 10

// Change is a change to the settings of some topics or, without Topics, to the defaults of a broker or of meta.EveryBroker.
type Change struct {
	Topics   []string
	Broker   int32
	Settings []meta.ConfigChange
}

// Loss is what a change deletes of one topic.
type Loss struct {
	// Topic is empty if the affected topics are unknown.
	Topic   string
	Records int64
	// Cause completes "N records ...".
	Cause string
	// Err says why Records may be too low.
	Err error
}

// MayDelete reports whether the change names a setting that can delete records. It sends no request.
func (c Change) MayDelete() bool {
	return slices.ContainsFunc(c.Settings, func(s meta.ConfigChange) bool { return deletingNames[s.Name] })
}

// Check returns the losses that a change would cause now, the largest first. The client's timeout applies to each request.
func Check(ctx context.Context, client *kgo.Client, change Change) []Loss {
	if !change.MayDelete() {
		return nil
	}
	resolve := stricterByTopic
	if len(change.Topics) == 0 {
		resolve = stricterByDefaults
	}
	stricter, err := resolve(ctx, client, change)
	if err != nil {
		return []Loss{{Err: err}}
	}
	losses := count(ctx, client, stricter)
	slices.SortFunc(losses, func(a, b Loss) int { return cmp.Or(cmp.Compare(b.Records, a.Records), cmp.Compare(a.Topic, b.Topic)) })
	return losses
}

// Describe returns sentences for a confirmation: one for each of the largest losses, then the total.
func Describe(losses []Loss) []string {
	var sentences []string
	var total int64
	for i, loss := range losses {
		total += loss.Records
		if i < topicsNamedMax {
			sentences = append(sentences, loss.String())
		}
	}
	if more := len(losses) - topicsNamedMax; more > 0 {
		sentences = append(sentences, fmt.Sprintf("More topics are affected: %d.", more))
	}
	if slices.ContainsFunc(losses, func(l Loss) bool { return l.Err != nil }) {
		return append(sentences, "This may permanently delete records.")
	}
	return append(sentences, fmt.Sprintf("This permanently deletes up to %s.", records(total)))
}

// TimedOut reports whether a longer timeout might have allowed the count.
func (l Loss) TimedOut() bool {
	return errors.Is(l.Err, errTimeout) || errors.Is(l.Err, os.ErrDeadlineExceeded)
}

// String describes the loss in a sentence.
func (l Loss) String() string {
	if l.Err != nil {
		return fmt.Sprintf("Cannot count the affected records of %s: %s.", cmp.Or(l.Topic, "the topics"), strings.TrimSuffix(l.Err.Error(), "."))
	}
	return fmt.Sprintf("Topic %s has %s %s.", l.Topic, records(l.Records), l.Cause)
}

func records(n int64) string {
	if n == 1 {
		return "1 record"
	}
	return fmt.Sprint(n, " records")
}
