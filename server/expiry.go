package server

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/admin/clusterview"
	"ringlog/cluster/expiry"
	"ringlog/engine"
	"ringlog/internal/adminwire"
	"ringlog/meta"
)

const (
	// clockInterval is the pause between two rounds of reading the members' clocks.
	clockInterval = time.Second
	// startupClockTimeout keeps a peer that hangs from delaying startup for long.
	startupClockTimeout = 500 * time.Millisecond
)

// expiryState drives an expiry.Keeper. A dedicated controller has none, and only tells its clock.
type expiryState struct {
	time   atomic.Pointer[expiry.Time]
	status atomic.Pointer[adminwire.Expiry]
	record atomic.Pointer[expiry.Record]
	// changed asks for the record to be stored now. It has capacity 1.
	changed chan struct{}
	// kept are the settings of the last run that apply although they are missing now.
	kept []meta.KeptSetting

	mu     sync.Mutex // held during a round
	keeper *expiry.Keeper
	peers  map[int32]meta.RetentionSettings // what the broker applies
	held   map[string]int32                 // see meta.Defaults.HeldSettings
}

// loadExpiry gives the broker a provisional time, and the retention settings of its last run if their file is missing now.
// It precedes the lock, whose file may tell when the last run ended.
func (s *Server) loadExpiry() {
	e := &s.expiry
	wallMillis, at := s.wall.Read()
	last := s.readExpiryRecord()
	if !s.config.hasFile {
		s.config.defaults, e.kept = s.config.defaults.KeepMissing(last.Settings)
	}
	for _, setting := range e.kept {
		s.config.Logger.Warn("started without a configuration file; a retention setting keeps its last value",
			"setting", setting.Name, "value", setting.Value)
	}
	e.keeper, e.changed = expiry.New(s.config.nodeID, last, wallMillis, at), make(chan struct{}, 1)
	e.time.Store(new(e.keeper.Time()))
	e.status.Store(&adminwire.Expiry{})
	e.record.Store(new(e.keeper.Record()))
}

// expiryTime is the clock of the engine and the broker.
func (s *Server) expiryTime() (nowMillis int64, mayExpire bool) {
	if s.config.nowMillis != nil {
		return s.config.nowMillis(), true
	}
	return s.expiry.time.Load().At(s.wall.Read())
}

// pauseScope implements engine.Options.PauseScope.
func (s *Server) pauseScope() engine.PauseScope {
	switch current := s.expiry.time.Load(); {
	case current.Sole():
		return engine.PauseWallClock
	case !current.DoubtsSettings():
		return engine.PauseAge
	case current.Behind():
		return engine.PauseRetention
	}
	return engine.PauseCompaction
}

// reportClock responds to other nodes.
func (s *Server) reportClock() expiry.Report {
	wallMillis, at := s.wall.Read()
	report := expiry.Report{WallMillis: wallMillis}
	if s.started.Load() { // the controller is set
		report.MetadataIndex = s.controller.Image().Index
	}
	if current := s.expiry.time.Load(); current != nil {
		report.AgreedMillis, report.Settings = current.AgreedMillis(at), s.config.defaults.RetentionSettings()
	}
	return report
}

// agreeOnTime runs the first round. It precedes the opening of logs, which stamps segments and may delete by size.
func (s *Server) agreeOnTime(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, startupClockTimeout)
	defer cancel()
	s.expiry.mu.Lock()
	defer s.expiry.mu.Unlock()
	s.stepExpiry(ctx)
}

// keepTime runs the later rounds, and stores their outcome.
func (s *Server) keepTime() {
	ctx, cancel := context.WithCancel(context.Background())
	select {
	case <-s.expiry.changed: // of the first round
	default:
	}
	stored := s.storeExpiryRecord(false) // before the broker is ready, so that a crash cannot hide a gap
	s.background.Go(func() {
		defer cancel()
		s.storeExpiryRecords(!stored)
	})
	s.background.Go(func() {
		for pause := time.Duration(0); ; pause = clockInterval {
			select {
			case <-s.stopping:
				return
			case <-time.After(pause):
			}
			s.expiry.mu.Lock()
			s.stepExpiry(ctx)
			s.expiry.mu.Unlock()
		}
	})
}

// stepExpiry runs one round. REQUIRES: s.expiry.mu is held.
func (s *Server) stepExpiry(ctx context.Context) {
	round := expiry.Round{Members: s.controller.Image().Members(), Held: s.metadata.heldNodes()}
	if s.cluster != nil {
		round.Readings = s.cluster.ReadClocks(ctx, round.Members, func() int64 { _, at := s.wall.Read(); return at })
	}
	round.SpaceShort = s.expiry.status.Load().Paused != "" && s.spaceShort()
	round.MetadataIndex = s.controller.Image().Index
	round.WallMillis, round.At = s.wall.Read()
	round.Synchronized = s.expiry.keeper.FindsGap(round) && s.wall.Synchronized() // after Read, because setting the clock clears it
	s.expiry.keeper.Step(round)
	s.publishExpiry(round.SpaceShort)
}

func (s *Server) spaceShort() bool {
	disks, _ := s.describeDisks()
	return slices.ContainsFunc(disks, nearlyFull)
}

// nearlyFull reports whether a disk is within 2% of its size, or its reserve once more, of rejecting appends.
func nearlyFull(d clusterview.Disk) bool {
	return d.State == adminwire.DiskFull || d.State == adminwire.DiskOnline && d.Bytes > 0 && d.FreeBytes-d.KeptFreeBytes < max(d.Bytes/50, d.KeptFreeBytes)
}

// publishExpiry applies the keeper's decision: first the settings, then the time that allows deletion by them.
// REQUIRES: s.expiry.mu is held.
func (s *Server) publishExpiry(spaceShort bool) {
	e := &s.expiry
	peers, status, record := e.keeper.PeerSettings(), e.keeper.Status(), e.keeper.Record()
	if !maps.EqualFunc(peers, e.peers, maps.Equal) {
		if s.broker.SetPeerSettings(peers) != nil { // the broker is closing
			return
		}
		e.peers = peers
	}
	e.time.Store(new(e.keeper.Time()))
	status.HeldBy = s.noteHeldSettings(record.Peers)
	for _, setting := range e.kept {
		if s.broker.Defaults().Applies(setting) {
			status.KeptSettings = append(status.KeptSettings, setting.Name)
		}
	}
	if len(e.kept) > 0 || s.config.hasFile && s.controller.Image().Finalized(meta.FeatureKeptRetention) {
		record.Settings = s.config.defaults.RetentionSettings()
	}
	before := e.status.Swap(&status)
	s.logExpiry(before, &status, spaceShort)
	last := e.record.Swap(&record)
	if status.Paused != before.Paused || !maps.EqualFunc(last.Peers, record.Peers, maps.Equal) ||
		!maps.Equal(last.Settings, record.Settings) ||
		max(record.Millis-last.Millis, last.Millis-record.Millis) > recordInterval.Milliseconds() {
		select {
		case e.changed <- struct{}{}:
		default:
		}
	}
}

func (s *Server) logExpiry(before, now *adminwire.Expiry, spaceShort bool) {
	log := s.config.Logger
	switch {
	case now.Alarming() && (!before.Alarming() || now.Paused != before.Paused):
		log.Warn("expiry is paused: nothing is deleted by age; see ringlog cluster expiry", "cause", now.Paused, "detail", now.Detail)
	case now.Paused == "" && before.Paused == adminwire.PauseClockGap && spaceShort:
		log.Warn("expiry resumed before the end of the wait because disk space is short")
	case now.Paused == "" && before.Alarming():
		log.Info("expiry resumed", "confirmed", now.Confirmed)
	}
	for id, offset := range now.WrongClocks {
		if _, known := before.WrongClocks[id]; !known {
			log.Warn("a node's clock is far from the agreed time and is not used", "node", id, "ahead_seconds", offset/1000)
		}
	}
}

// noteHeldSettings logs the settings that another broker has begun to override, and returns those brokers. It leaves out
// brokers whose settings are only assumed. REQUIRES: s.expiry.mu is held.
func (s *Server) noteHeldSettings(known map[int32]meta.RetentionSettings) []int32 {
	held := s.broker.Defaults().HeldSettings()
	for name, id := range held {
		if _, ok := known[id]; !ok {
			delete(held, name)
		} else if _, logged := s.expiry.held[name]; !logged {
			s.config.Logger.Warn("another broker's setting keeps data longer and applies instead", "setting", name, "node", id)
		}
	}
	s.expiry.held = held
	return slices.Compact(slices.Sorted(maps.Values(held)))
}

// expiryStatus returns the outcome of the last round, with the current time.
func (s *Server) expiryStatus() *adminwire.Expiry {
	status := *s.expiry.status.Load()
	status.NowMillis, _ = s.expiryTime()
	return &status
}

type expiryResumer struct{ server *Server }

// ResumeExpiry implements kafka.ExpiryResumer.
func (r expiryResumer) ResumeExpiry(ctx context.Context, nowMillis int64) error {
	s := r.server
	_, received := s.wall.Read()
	s.expiry.mu.Lock()
	defer s.expiry.mu.Unlock()
	s.stepExpiry(ctx)
	if s.expiry.status.Load().Paused == "" {
		return nil
	}
	if err := ctx.Err(); err != nil { // peers that disagree may be missing from the round
		return err
	}
	_, at := s.wall.Read()
	if err := s.expiry.keeper.Confirm(nowMillis + at - received); err != nil {
		return err
	}
	s.publishExpiry(false)
	return nil
}
