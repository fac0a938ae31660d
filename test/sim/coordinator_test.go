package sim

import (
	"ringlog/engine"
	"ringlog/group/coord"
	"ringlog/record"
	"ringlog/replication"
	"ringlog/test/kit/simengine"
)

// coordinator stands in for coord.Runtime: it runs a real machine on a replicated log, during one leader epoch.
type coordinator struct {
	*process
	history *history
	epoch   int32
	series  engine.Series
	machine coord.Machine // nil while it loads
	waiting []func(any)   // by token, from 1
	// appends holds the responses that wait for each uncommitted append, oldest first.
	appends [][]coord.Answer
	failed  bool
}

func (p *process) stepCoordinators() {
	for _, h := range p.world.histories {
		switch c, m := p.coordinators[h], h.in(p.view); {
		case h.newMachine == nil || m.Leader != p.id:
			delete(p.coordinators, h)
		case c == nil || c.epoch != m.LeaderEpoch || c.failed && len(c.appends) == 0:
			p.coordinators[h] = &coordinator{process: p, history: h, epoch: m.LeaderEpoch}
			p.coordinators[h].load()
		case c.active() && c.machine.NextMillis() <= p.world.millis():
			c.step(c.machine.Tick)
		}
	}
}

func (c *coordinator) active() bool {
	return c != nil && c.machine != nil && !c.failed && c.coordinators[c.history] == c
}

func (c *coordinator) load() {
	c.await(c.history, replication.Wait{Committed: true}, func(ok bool) {
		if c.failed = !ok; ok {
			c.scan(c.history, 0, c.replay)
		}
	})
}

func (c *coordinator) replay(log []record.Batch, err error) {
	if c.failed = err != nil || c.coordinators[c.history] != c; c.failed {
		return
	}
	c.machine = c.history.newMachine(c)
	var reader record.Reader
	defer reader.Close()
	for _, batch := range log {
		for reader.Reset(batch); reader.Next(); {
			r := reader.Record()
			c.world.must(c.machine.Replay(coord.Record{Key: r.Key, Value: r.Value, TimestampMillis: r.Timestamp}))
		}
	}
	c.step(c.machine.Loaded)
}

// ask passes a request to a coordinator, which may be nil. There is no response unless it stays active.
func ask[Request, Response any](c *coordinator, request *Request, done func(Response)) {
	if !c.active() {
		return
	}
	c.waiting = append(c.waiting, func(body any) { done(body.(Response)) })
	c.step(func(now int64, effects *coord.Effects) {
		c.machine.Step(now, coord.Request{Token: uint64(len(c.waiting)), Body: request}, effects)
	})
}

func (c *coordinator) step(run func(int64, *coord.Effects)) {
	var effects coord.Effects
	if run(c.world.millis(), &effects); len(effects.Records) > 0 {
		c.append(effects.Records)
	}
	if last := len(c.appends) - 1; last >= 0 {
		c.appends[last] = append(c.appends[last], effects.Answers...)
	} else {
		c.respond(effects.Answers)
	}
}

func (c *coordinator) append(records []coord.Record) {
	var pairs []string
	for _, r := range records {
		pairs = append(pairs, string(r.Key), string(r.Value))
	}
	c.appends = append(c.appends, nil)
	batch := simengine.Batch(record.BuilderOptions{}, pairs...)
	c.submit(c.history, &c.series, engine.Append{Batch: batch, CheckEpoch: true, Epoch: c.epoch}, func(a *engine.Append) {
		answers := c.appends[0]
		c.appends, c.failed = c.appends[1:], c.failed || a.Err != nil
		c.respond(answers)
	})
}

func (c *coordinator) respond(answers []coord.Answer) {
	for _, answer := range answers {
		if c.active() {
			c.waiting[answer.Token-1](answer.Body)
		}
	}
}
