package main

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// outage lets a watch outlive a restart of the broker. It tells once that it waits, and once that it need not any more.
type outage struct {
	app     *application
	waiting bool
}

// take is told how each look ended, and says whether the watch waits for the next one.
func (o *outage) take(err error) (waits bool) {
	if err == nil {
		if o.waiting {
			fmt.Fprintln(o.app.errorOutput, "a broker answers again: resuming")
		}
		o.waiting = false
		return false
	}
	if shards, is := errors.AsType[*kadm.ShardErrors](err); is && len(shards.Errs) > 0 {
		err = shards.Errs[0].Err // without the words of the client's own machinery
	}
	kafka, answered := errors.AsType[*kerr.Error](err)
	switch {
	case answered && !kafka.Retriable, !answered && !isUnreachable(err) && !kgo.IsRetryableBrokerErr(err):
		return false
	case o.waiting:
		return true
	case !answered:
		err = o.app.unreachable(err)
	}
	o.waiting = true
	fmt.Fprintf(o.app.errorOutput, "%v; waiting for a response\n", err)
	return true
}
