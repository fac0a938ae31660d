package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// openAtStartup opens the shard's disk, unless that is offline from the start.
func (s *shard) openAtStartup() error {
	if s.volume.options.Err != nil {
		s.idleWithout(s.volume.err())
		return nil
	}
	return s.openDisk()
}

// dropUnopened takes the result of openDisk for each shard, and removes the shards of the disks that failed for good.
// REQUIRES: no shard runs yet.
func (e *Engine) dropUnopened(errs []error) error {
	for i, s := range e.shards {
		if errs[i] == nil {
			continue
		}
		if s.volume.options.Reopenable {
			s.idleWithout(errs[i])
		} else if e.several() {
			s.volume.shards = nil
		}
		if err := e.failAtStartup(s.volume, errs[i]); err != nil {
			return err
		}
	}
	e.shards = slices.DeleteFunc(slices.Clone(e.shards), func(s *shard) bool { return s.volume.shards == nil })
	for n, s := range e.shards {
		if s.number = n; e.info.Name == "" {
			e.info = s.info
		}
	}
	e.over.running = len(e.shards)
	e.beginSharing()
	return nil
}

// failAtStartup takes a disk offline. It returns err if the engine cannot start without that disk.
func (e *Engine) failAtStartup(v *volume, err error) error {
	if !e.several() || errors.Is(err, ErrNewerFormat) {
		return err
	}
	e.failVolume(v, err)
	if !slices.ContainsFunc(e.volumes, func(v *volume) bool { return v.err() == nil }) {
		return errors.Join(errNoDisk, err)
	}
	return nil
}

var errNoDisk = errors.New("engine: every disk is offline")

// begin recovers all disks concurrently, before any shard takes a log.
func (e *Engine) begin(ctx context.Context) error {
	all := make([]*boot, len(e.volumes))
	var first []*shard
	for i, v := range e.volumes {
		if v.err() == nil {
			all[i] = &boot{engine: e, volume: v}
			all[i].phases.begin(e.options.Monotonic)
			first = append(first, v.shards[0])
		}
	}
	var boots []*boot
	var shards []*shard
	for i, err := range e.callEach(ctx, first, func(j *job, s *shard) error { return all[s.volume.index].run(j) }) {
		v := first[i].volume
		if err == nil {
			boots, shards = append(boots, all[v.index]), append(shards, v.shards...)
		} else if err := e.failAtStartup(v, err); err != nil {
			return err
		}
	}
	for i, err := range e.callEach(ctx, shards, func(j *job, s *shard) error { return s.begin(j, all[s.volume.index]) }) {
		if err == nil {
			continue
		}
		if err := e.failAtStartup(shards[i].volume, err); err != nil {
			return err
		}
	}
	for _, x := range e.resolveMoves(ctx, boots) {
		e.mover.keep(x.name.LogID, x)
	}
	e.assign(boots)
	e.recovered.Witnessed = len(boots) == len(e.volumes)
	slowest := boots[0]
	for _, b := range boots {
		e.recovered.Records += b.recovered.Records
		e.recovered.Suspicious = e.recovered.Suspicious || b.recovered.Suspicious
		e.recovered.Witnessed = e.recovered.Witnessed && b.recovered.Witnessed
		e.recovered.SetAside = e.recovered.SetAside || b.recovered.SetAside
		if b.phases.since > slowest.phases.since {
			slowest = b
		}
	}
	slowest.phases.end("begin")
	e.phases = slowest.phases.ended
	return nil
}

// begin takes the shard's share of what b has recovered, and starts its journal.
func (s *shard) begin(j *job, b *boot) error {
	s.surveys = b.surveys[s.slot]
	s.checkpointer.begin(s, b.shares[s.slot], b.stored[s.slot].file)
	s.checkpointer.dirty = b.stored[s.slot].more
	s.reserve.begin(b.reserves[s.slot], b.stored[s.slot].bytes)
	s.journal.startRun(b.store, b.runNow, b.sequence)
	if err := s.journal.openRing(j); err != nil {
		return err
	}
	// Only a checkpoint can show that the journal was removed. Copies of other shards' entries must not outlive their logs.
	if s.journal.enabled() || b.stored[s.slot].more {
		if err := s.checkpointer.checkpointNow(j); isShortage(err) {
			s.checkpointer.dirty = true
		} else if err != nil {
			return fmt.Errorf("engine: write the recovery checkpoint: %w", err)
		}
	}
	if s.engine.several() {
		_ = s.space.look(j) // for the first new log; without it, logs are spread by number
	}
	return nil
}
