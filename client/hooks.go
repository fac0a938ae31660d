package client

// Hooks and the custom partitioner get a copy of the record. The caller's slices therefore stay unchanged and may be
// reused at once, and the compiler need not move them to the heap in a program that has no hooks.

import (
	"context"
	"fmt"
	"runtime/debug"
	"strings"
	"time"
)

// Hooks trace or measure the records of all producers, consumers and workers of a Client. Each is optional, may be
// called concurrently, and should return quickly. A panic in one is logged; in OnProduce it also rejects the record.
type Hooks struct {
	// OnProduce is called by Produce and ProduceAsync, with their context, before the record is partitioned and
	// buffered. r is a copy that it may change, for example by adding headers. It returns the context for OnProduced.
	OnProduce func(ctx context.Context, r *Record) context.Context
	// OnProduced is called exactly once for each call of Produce or ProduceAsync, with the record that OnProduce left.
	// That happens before the call returns its result or an error, or else before the record's callback, whose rules apply.
	OnProduced func(ctx context.Context, r Record, result Result, err error)
	// OnConsume is called for each record before Poll returns it or a worker's handler gets it. group is empty for a
	// consumer without one. The context that it derives from ctx is passed to the handler, or is available from
	// Consumer.RecordContext.
	OnConsume func(ctx context.Context, r Record, group string) context.Context
	// OnHandled is called after a worker's handler, with the handler's context and result.
	OnHandled func(ctx context.Context, job Job, err error)
}

// contain runs a function of the application, and logs and returns its panic.
func (c *Client) contain(name string, call func()) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = c.notePanic(name, cause)
		}
	}()
	call()
	return nil
}

// notePanic logs a panic with its stack, and returns it as an error. REQUIRES: a deferred call of the panicking goroutine.
func (c *Client) notePanic(name string, cause any) error {
	err := panicError(cause)
	c.log.warn("a function of the application panicked", "function", name, "error", err, "stack", string(debug.Stack()))
	return fmt.Errorf("%s: %w", name, err)
}

// panicError takes the result of recover after a function did not return, which is nil after runtime.Goexit.
func panicError(cause any) error {
	if cause == nil {
		cause = "runtime.Goexit was called"
	}
	return fmt.Errorf("%w: %v", errPanic, cause)
}

// intercepts reports whether the application's code sees a record before it is buffered.
func (p *Producer) intercepts() bool {
	hooks := &p.client.config.Hooks
	return hooks.OnProduce != nil || hooks.OnProduced != nil || p.config.Partitioner != nil
}

// interception is a copied record on its way through the hooks.
type interception struct {
	client *Client
	ctx    context.Context // for OnProduced
	record Record
}

// intercept runs OnProduce and the partitioner. Even after an error, the caller has to call complete.
func (p *Producer) intercept(ctx context.Context, r *Record) (i *interception, err error) {
	i = &interception{p.client, ctx, r.clone()}
	if hook := p.client.config.Hooks.OnProduce; hook != nil {
		err = p.client.contain("OnProduce", func() { i.ctx = orContext(hook(ctx, &i.record), ctx) })
	}
	if err == nil && p.config.Partitioner != nil {
		i.record.Partition, err = p.choosePartition(ctx, i.record)
	}
	if err != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.noteRejected(&i.record, err)
	}
	return i, err
}

func (i *interception) complete(result Result, err error) {
	if hook := i.client.config.Hooks.OnProduced; hook != nil {
		_ = i.client.contain("OnProduced", func() { hook(i.ctx, i.record, result, err) }) // the record has its result already
	}
}

func (p *Producer) produceIntercepted(ctx context.Context, r *Record) (Result, error) {
	result := noResult
	i, err := p.intercept(ctx, r)
	if err == nil {
		result, err = p.produceAndWait(ctx, &i.record)
	}
	i.complete(result, err)
	return result, err
}

func (p *Producer) produceAsyncIntercepted(ctx context.Context, r *Record, done func(Result, error)) error {
	i, err := p.intercept(ctx, r)
	to := recipient{callback: done, unwatched: done == nil}
	if p.client.config.Hooks.OnProduced != nil {
		to.callback = func(result Result, err error) {
			i.complete(result, err)
			if done != nil {
				done(result, err)
			}
		}
	}
	if err == nil {
		err = p.produce(ctx, &i.record, to)
	}
	if err != nil {
		i.complete(noResult, err)
	}
	return err
}

// clone returns a copy that shares no memory with r.
func (r *Record) clone() Record {
	bytes := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		bytes += len(h.Key) + len(h.Value)
	}
	memory := make([]byte, 0, bytes)
	keep := func(b []byte) []byte {
		if b == nil {
			return nil
		}
		start := len(memory)
		memory = append(memory, b...)
		return memory[start:len(memory):len(memory)]
	}
	copied := Record{Topic: strings.Clone(r.Topic), Partition: r.Partition, Offset: r.Offset, Key: keep(r.Key), Value: keep(r.Value), AppendTime: r.AppendTime}
	if !r.Timestamp.IsZero() {
		copied.Timestamp = time.UnixMilli(r.Timestamp.UnixMilli())
	}
	if len(r.Headers) > 0 {
		copied.Headers = make([]Header, len(r.Headers))
	}
	for n, h := range r.Headers {
		copied.Headers[n] = Header{Key: keep(h.Key), Value: keep(h.Value)}
	}
	return copied
}

// orContext tolerates a hook that returns nil.
func orContext(ctx, fallback context.Context) context.Context {
	if ctx == nil {
		return fallback
	}
	return ctx
}

// consumeHook returns the context that OnConsume derives for a record. After a panic the record is still delivered.
func (c *Client) consumeHook(ctx context.Context, r Record, group string) context.Context {
	if hook := c.config.Hooks.OnConsume; hook != nil {
		_ = c.contain("OnConsume", func() { ctx = orContext(hook(ctx, r, group), ctx) })
	}
	return ctx
}

func (c *Client) handledHook(ctx context.Context, job Job, result error) {
	if hook := c.config.Hooks.OnHandled; hook != nil {
		_ = c.contain("OnHandled", func() { hook(ctx, job, result) })
	}
}

// recordContexts has the results of OnConsume for the records of one Poll.
type recordContexts map[recordPosition]context.Context

type recordPosition struct {
	TopicPartition
	offset int64
}

func (r *Record) position() recordPosition {
	return recordPosition{TopicPartition{r.Topic, r.Partition}, r.Offset}
}

// hookPolled runs OnConsume for the records that Poll is about to return.
func (s *Consumer) hookPolled(ctx context.Context, records []Record) {
	if s.client.config.Hooks.OnConsume == nil || len(records) == 0 {
		return
	}
	ctx, contexts := context.WithoutCancel(ctx), make(recordContexts, len(records))
	for _, r := range records {
		contexts[r.position()] = s.client.consumeHook(ctx, r, s.config.Group)
	}
	s.contexts.Store(&contexts)
}

// RecordContext returns ctx with the values that Hooks.OnConsume has derived for r, such as its trace. The deadline and
// the cancellation are those of ctx. It returns ctx itself unless r is one of the last records that Poll returned, so call
// it before handing r to another goroutine.
func (s *Consumer) RecordContext(ctx context.Context, r Record) context.Context {
	if contexts := s.contexts.Load(); contexts != nil {
		if derived := (*contexts)[r.position()]; derived != nil {
			return &overlayContext{ctx, context.WithoutCancel(derived)}
		}
	}
	return ctx
}

// overlayContext is a context with the values of another one in front of its own.
type overlayContext struct {
	context.Context
	values context.Context
}

func (c *overlayContext) Value(key any) any {
	if value := c.values.Value(key); value != nil {
		return value
	}
	return c.Context.Value(key)
}
