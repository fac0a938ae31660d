package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/disks"
	"ringlog/admin/relayclient"
	"ringlog/extension/gateway"
	"ringlog/meta"
)

const (
	// operationWait is how long a request waits for its operation before it responds that this is running.
	operationWait = 3 * time.Second
	// operationTimeMax ends the wait for moves that never finish.
	operationTimeMax = 7 * 24 * time.Hour
	// operationRowsMax bounds the rows and the warnings of a report.
	operationRowsMax         = 100
	operationCommandBytesMax = 16 << 10
)

// task is the work of an operation. It runs the code of the CLI on a client whose requests the brokers authorize,
// validate and audit as the user's own.
type task struct {
	// subject keeps two tasks from running at once on this broker. By default it is the command.
	subject string
	cancels bool
	// run returns the summary of a complete success, or an error. It outlasts the request and must not use it.
	run func(context.Context, *taskRun) (string, error)
}

// taskRun is what a running task works with.
type taskRun struct {
	client   *kgo.Client
	progress func(summary string)
	operationDetails
}

// operationDetails are the report of an operation that has ended.
type operationDetails struct {
	Warnings []string   `json:"warnings,omitempty"`
	Columns  []string   `json:"columns,omitempty"`
	Rows     [][]string `json:"rows,omitempty"`
	// Omitted counts the rows and warnings beyond operationRowsMax.
	Omitted int `json:"omitted,omitempty"`
}

func (d *operationDetails) row(cells ...string) {
	if len(d.Rows) == operationRowsMax {
		d.Omitted++
		return
	}
	d.Rows = append(d.Rows, cells)
}

func (d *operationDetails) warn(warning string) {
	if len(d.Warnings) == operationRowsMax {
		d.Omitted++
		return
	}
	d.Warnings = append(d.Warnings, warning)
}

// preparation validates a form and returns its task.
type preparation func(*Console, *request) (*task, error)

// operates makes a page's change an operation.
func operates(p *page, prepare preparation) *page {
	p.Section = maintenance
	p.change = func(c *Console, r *request) (*outcome, error) {
		if r.ReadOnly() {
			return nil, r.requireCluster(meta.OpAlter)
		}
		t, err := prepare(c, r)
		if err != nil {
			return nil, err
		}
		return c.startOperation(r, p, t)
	}
	return p
}

// startOperation returns the error of a task that fails within operationWait, and otherwise the state by then.
func (c *Console) startOperation(r *request, p *page, t *task) (*outcome, error) {
	o := &operation{ID: rand.Text(), Title: p.Title, Command: p.command(r), Started: time.Now(), State: operationRunning, Summary: "Started.", principal: r.Principal(), cancels: t.cancels}
	if o.subject = cmp.Or(t.subject, string(o.Command)); len(o.Command) > operationCommandBytesMax {
		return nil, invalid("the parameters are too long")
	}
	ctx, stop := context.WithCancel(context.Background())
	o.stop = stop
	if err := c.operations.add(o); err != nil {
		stop()
		return nil, err
	}
	operator, ended := c.operator(r), make(chan error, 1)
	go func() { ended <- c.runOperation(ctx, operator, o, t) }()
	select {
	case err := <-ended:
		if err != nil {
			return nil, err
		}
	case <-time.After(operationWait):
	}
	result := &outcome{next: link("operation", "id", o.ID)}
	c.operations.locked(func() { result.Operation = new(*o) })
	return result, nil
}

func (c *Console) runOperation(ctx context.Context, operator *gateway.Operator, o *operation, t *task) error {
	defer o.stop()
	run := &taskRun{progress: func(summary string) { c.operations.locked(func() { o.Summary = summary }) }}
	summary, state := "", operationDone
	err := c.withClient(ctx, operator, func(ctx context.Context, client *kgo.Client) (err error) {
		defer func() {
			if cause := recover(); cause != nil { // as in an HTTP handler, it must not end the broker
				err = fmt.Errorf("internal error, so the result is unknown: %v", cause)
			}
		}()
		run.client = client
		summary, err = t.run(ctx, run)
		return err
	})
	if err != nil && ctx.Err() != nil {
		run.warn(sentence(err)) // it can say how far the task got
		summary, state, err = stoppedSummary, operationStopped, conflict("%s", stoppedSummary)
	} else if err != nil {
		summary, state = sentence(err), operationFailed
	}
	c.operations.locked(func() { o.State, o.Summary, o.operationDetails = state, summary, run.operationDetails })
	return err
}

// withClient runs work with a Kafka client that has the user's identity, and gives its error an HTTP status.
func (c *Console) withClient(ctx context.Context, operator *gateway.Operator, work func(context.Context, *kgo.Client) error) error {
	return operator.Run(ctx, operationTimeMax, func(ctx context.Context, relay gateway.Relay) error {
		client, err := relayclient.New(ctx, c.Broker().NodeID(), relay)
		if err != nil {
			return err
		}
		defer client.Close()
		if err = work(ctx, client); err == nil || ctx.Err() != nil {
			return err
		}
		return &failure{toolStatus(err), err.Error()}
	})
}

// toolStatus takes an unknown error for a rejection, which the tools mostly return as plain text.
func toolStatus(err error) int {
	if f, is := errors.AsType[*failure](err); is {
		return f.status
	}
	switch code, isKafka := errors.AsType[*kerr.Error](err); {
	case isKafka && strings.HasSuffix(code.Message, "AUTHORIZATION_FAILED"):
		return http.StatusForbidden
	case code == kerr.UnknownTopicOrPartition, code == kerr.ResourceNotFound, errors.Is(err, disks.ErrNotFound):
		return http.StatusNotFound
	case isKafka && code.Retriable, errors.As(err, new(net.Error)):
		return http.StatusServiceUnavailable
	}
	return http.StatusConflict
}
