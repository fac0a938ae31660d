package broker

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"ringlog/engine"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

const (
	// moveResumeInterval is how often requested moves are compared with those that run.
	moveResumeInterval = time.Second
	// moveFailureGrace is how long a failed move is remembered. Its cause may yet turn out to be a failing disk.
	moveFailureGrace = 15 * time.Second
)

// RequestedMove is a move between disks that has neither ended nor been canceled.
type RequestedMove struct {
	Log engine.LogID
	// Target is zero in the record of a cancellation.
	Target engine.DiskID
	// Drain says that the log's disk was cordoned. The move is then not resumed without the cordon.
	Drain bool
}

// MoveStore keeps the requested moves across restarts. Calls do not overlap, and changes are durable when they return.
type MoveStore interface {
	// Load returns the last record of each log, without the cancellations.
	Load() ([]RequestedMove, error)
	Add(RequestedMove) error
	// Replace must need no space for an empty list.
	Replace([]RequestedMove) error
}

// moveResumer starts moves again that a restart or an offline disk has interrupted.
type moveResumer struct {
	store MoveStore // nil keeps nothing

	// mu orders requests and resumptions, so that none follows its cancellation.
	mu    sync.Mutex
	moves map[engine.LogID]*trackedMove
	stale bool // the store differs from moves
}

type trackedMove struct {
	RequestedMove
	attempt moveAttempt // the last one, or zero if it was interrupted
	endedAt time.Time   // when it was first seen to have failed
}

// moveAttempt changes when either disk of a move is reopened.
type moveAttempt struct {
	log      *engine.Log
	reopened int // of the target
}

// moveFacts is what the broker sees of a requested move.
type moveFacts struct {
	running bool
	// void: the log has arrived or is gone, or the cordons or disks have changed so that it must not move.
	void bool
	// blocked: the log is not open, or a disk is offline or stalled.
	blocked bool
	attempt moveAttempt
}

type moveStep uint8

const (
	moveKeep moveStep = iota
	moveStart
	moveForget
)

// next decides what to do about a move.
func (m *trackedMove) next(f moveFacts, now time.Time) moveStep {
	switch {
	case f.running:
		return moveKeep
	case f.void:
		return moveForget
	case f.blocked:
		m.attempt = moveAttempt{}
		return moveKeep
	case f.attempt != m.attempt:
		m.attempt, m.endedAt = f.attempt, time.Time{}
		return moveStart
	case m.endedAt.IsZero():
		m.endedAt = now
	case now.Sub(m.endedAt) >= moveFailureGrace:
		return moveForget
	}
	return moveKeep
}

// requestMove records and starts the move of an open log, or its cancellation if it is on that disk.
func (b *Broker) requestMove(store *engine.Engine, log *engine.Log, target engine.DiskStatus) error {
	r := &b.reconciler.moves
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := store.MoveToDisk(log.ID(), target.Index); err != nil {
		return err
	}
	if r.store == nil {
		return nil
	}
	record, earlier := RequestedMove{Log: log.ID()}, r.moves[log.ID()]
	if from := log.Disk(); from != target.Index {
		record.Target, record.Drain = target.ID, b.node.Disks()[from].Cordoned
		r.moves[record.Log] = &trackedMove{RequestedMove: record, attempt: moveAttempt{log, target.Reopened}}
	} else if delete(r.moves, record.Log); earlier == nil && !r.stale {
		return nil
	}
	err := r.store.Add(record)
	if r.stale = true; err == nil {
		return nil
	}
	// A full disk must not prevent its own drain, but an outdated record must not stay.
	b.node.LimitedLogger.Warn("cannot record moves between disks: they would not resume after a restart", "error", err)
	if err := r.store.Replace(nil); err != nil {
		return fmt.Errorf("%w: the request is in effect until a restart only: %w", ErrLogOffline, err)
	}
	return nil
}

// KeepMoves makes interrupted moves between disks resume. Call it before Start.
func (b *Broker) KeepMoves(store MoveStore) { b.reconciler.moves.store = store }

// startMoveResumer resumes the stored moves before any request can cancel them.
func (b *Broker) startMoveResumer() {
	r := &b.reconciler.moves
	if b.node.RealEngine == nil || r.store == nil {
		return
	}
	r.moves = make(map[engine.LogID]*trackedMove)
	stored, err := r.store.Load()
	if err != nil {
		b.log.Warn("cannot read the interrupted moves between disks: request them again", "error", err)
	}
	for _, move := range stored {
		r.moves[move.Log] = &trackedMove{RequestedMove: move}
	}
	b.resumeMoves(b.node.RealEngine)
	b.node.Background.Go(func() {
		for pacing.Sleep(b.closing, moveResumeInterval); b.closing.Err() == nil; pacing.Sleep(b.closing, moveResumeInterval) {
			b.resumeMoves(b.node.RealEngine)
		}
	})
}

func (b *Broker) resumeMoves(store *engine.Engine) {
	r := &b.reconciler.moves
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.moves) == 0 && !r.stale {
		return
	}
	running, disks, listed, resumed := b.diskMoves(), b.node.Disks(), sync.OnceValue(b.Image().ListedLogs), 0
	for id, m := range r.moves {
		to := slices.IndexFunc(disks, func(d engine.DiskStatus) bool { return d.ID == m.Target })
		log, open := store.Log(id)
		var f moveFacts
		switch _, f.running = running[id]; {
		case to < 0 || disks[to].Cordoned:
			f.void = true
		case !open:
			f.void, f.blocked = !listed()[meta.LogID(id)], true
		default:
			source, target := &disks[log.Disk()], &disks[to]
			f.void = source == target || m.Drain && !source.Cordoned
			f.blocked = log.DiskErr() != nil || source.Stalled || target.Err != nil || target.Stalled
			f.attempt = moveAttempt{log, target.Reopened}
		}
		switch m.next(f, time.Now()) {
		case moveForget:
			delete(r.moves, id)
			r.stale = true
		case moveStart:
			if err := store.MoveToDisk(id, to); err == nil {
				resumed++
			} else if !errors.Is(err, engine.ErrDiskOffline) {
				b.node.LimitedLogger.Warn("cannot resume a move to another disk", "log", log.Label(), "error", err)
			}
		}
	}
	if resumed > 0 {
		b.log.Info("interrupted moves between disks resumed", "logs", resumed)
	}
	if r.stale {
		var all []RequestedMove
		for m := range maps.Values(r.moves) {
			all = append(all, m.RequestedMove)
		}
		r.stale = r.store.Replace(all) != nil // the next round repeats it
	}
}
