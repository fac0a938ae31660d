package main

import (
	"fmt"
	"sync"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"
)

// progressInterval is how often a bar moves.
const progressInterval = 200 * time.Millisecond

// progressLineInterval is how often a line says the same where there is no terminal.
const progressLineInterval = 10 * time.Second

// progress shows on standard error how much of a known time has passed, and returns the function that ends that: a bar on
// a terminal, unless JSON is wanted there, and elsewhere, as in a job's log, a line now and then. Of a time that is not known it shows nothing.
func (app *application) progress(name string, duration time.Duration) (done func()) {
	switch {
	case duration <= 0 || app.terminal && app.json:
		return func() {}
	case !app.terminal:
		return app.progressLines(name, duration)
	}
	bars := mpb.New(mpb.WithOutput(app.errorOutput), mpb.WithWidth(48))
	bar := bars.AddBar(duration.Milliseconds(),
		mpb.BarRemoveOnComplete(),
		mpb.PrependDecorators(decor.Name(name+" ")),
		mpb.AppendDecorators(decor.Elapsed(decor.ET_STYLE_GO), decor.Name(" of "+duration.String())))
	start, stop := time.Now(), make(chan struct{})
	var moving sync.WaitGroup
	moving.Go(func() {
		again := time.NewTicker(progressInterval)
		defer again.Stop()
		for {
			select {
			case <-stop:
				return
			case <-again.C:
				// One short of the end: what ends the bar is the work, not the clock.
				bar.SetCurrent(min(time.Since(start).Milliseconds(), duration.Milliseconds()-1))
			}
		}
	})
	return func() {
		close(stop)
		moving.Wait()
		bar.Abort(true)
		bars.Wait()
	}
}

// progressLines is progress without a terminal.
func (app *application) progressLines(name string, duration time.Duration) (done func()) {
	start, stop := time.Now(), make(chan struct{})
	var telling sync.WaitGroup
	telling.Go(func() {
		again := time.NewTicker(progressLineInterval)
		defer again.Stop()
		for {
			select {
			case <-stop:
				return
			case <-again.C:
				if passed := time.Since(start).Round(time.Second); passed <= duration {
					fmt.Fprintf(app.errorOutput, "%s: %s of %s\n", name, passed, duration)
				} else {
					fmt.Fprintf(app.errorOutput, "%s: %s so far, with what comes before and after the %s\n", name, passed, duration)
				}
			}
		}
	})
	return func() {
		close(stop)
		telling.Wait()
	}
}

// bytesProgress is a bar over bytes.
type bytesProgress struct {
	bars     *mpb.Progress // nil: nobody watches
	bar      *mpb.Bar
	name     string
	counters decor.Decorator
}

// bytesProgress returns a bar that shows itself on a terminal with the first set.
func (app *application) bytesProgress(name string) *bytesProgress {
	p := &bytesProgress{name: name, counters: decor.Counters(decor.SizeB1024(0), "% .1f of % .1f")}
	if app.terminal && !app.json {
		p.bars = mpb.New(mpb.WithOutput(app.errorOutput), mpb.WithWidth(48), mpb.WithRefreshRate(progressInterval))
	}
	return p
}

// set says how many bytes of how many are done.
func (p *bytesProgress) set(done, total int64) {
	if p.bars == nil || total == 0 {
		return
	}
	if p.bar == nil {
		p.bar = p.bars.AddBar(total, mpb.BarRemoveOnComplete(),
			mpb.PrependDecorators(decor.Name(p.name+" ")), mpb.AppendDecorators(p.counters))
	}
	p.bar.SetCurrent(min(done, total-1)) // what ends the bar is the work
}

// done takes the bar away.
func (p *bytesProgress) done() {
	if p.bar != nil {
		p.bar.Abort(true)
	}
	if p.bars != nil {
		p.bars.Wait()
	}
}

// countProgress shows how many of a known number of things are done: a bar on a terminal, and elsewhere a line at
// the first report and then one every progressLineInterval.
type countProgress struct {
	*bytesProgress
	app    *application
	toldAt time.Time
}

func (app *application) countProgress(name string) *countProgress {
	p := &countProgress{bytesProgress: app.bytesProgress(name), app: app}
	p.counters = decor.CountersNoUnit("%d of %d")
	return p
}

func (p *countProgress) set(done, total int) {
	if p.bytesProgress.set(int64(done), int64(total)); !p.app.terminal && !p.app.json && time.Since(p.toldAt) >= progressLineInterval {
		p.toldAt = time.Now()
		fmt.Fprintf(p.app.errorOutput, "%s: %d of %d\n", p.name, done, total)
	}
}
