package server

import (
	"errors"
	"fmt"
	"time"

	"ringlog/raftctl"
	"ringlog/server/internal/nodedir"
)

// errEngineEnded is what Run returns, and Failed receives, when the storage engine
// has ended by itself: its disk is gone.
var errEngineEnded = errors.New("server: the storage engine has stopped")

// errDirectoryGone is what Run returns, and Failed receives, when the data directory was removed or replaced while the broker used it.
var errDirectoryGone = nodedir.ErrGone

// directoryInterval is how often the data directory is looked for.
const directoryInterval = time.Second

// watchDirectory ends the broker when its data directory is gone: removed, or under a file system that was mounted over it. Files that are open work on
// without a name, flushes and all, so that nobody else would notice until the next start finds none of it. A lock without a name
// keeps no second broker out, either.
func (s *Server) watchDirectory() {
	ticker := time.NewTicker(directoryInterval)
	defer ticker.Stop()
	for {
		select {
		case <-s.stopping:
			return
		case <-ticker.C:
		}
		if !s.lock.Mounted() {
			s.fail(fmt.Errorf("%w: %s", errDirectoryGone, s.config.DataDir))
			return
		}
		if err := s.checkMetadataFile(); err != nil {
			s.fail(fmt.Errorf("server: %w", err))
			return
		}
	}
}

// checkMetadataFile returns an error if the next startup would not find the metadata that is in use. Records would then go to
// topics that it may not know.
func (s *Server) checkMetadataFile() error {
	if err := s.controller.Err(); errors.Is(err, raftctl.ErrFileChanged) {
		return err
	}
	err := s.controller.CheckFile()
	if ended(s.stopping) || err != nil && !s.lock.Mounted() { // the next check reports the whole directory
		return nil
	}
	return err
}

// watch waits for parts that end by themselves. The metadata controller is not
// one that the broker cannot live without: data flows on, and health says so.
func (s *Server) watch() {
	controller := s.controller.Failed()
	for {
		select {
		case <-s.stopping:
			return
		case <-s.engine.Ended():
			select {
			case <-s.stopping: // its end is Shutdown's doing
			default:
				s.fail(errors.Join(errEngineEnded, s.engine.Err()))
			}
			return
		case <-controller:
			controller = nil // it has logged why
		}
	}
}

// trimInterval is how often idle memory is looked for.
const trimInterval = time.Minute

// trim gives memory back to the system when an interval passed in which no
// request came: pages that are only warm are of no use to an idle broker.
func (s *Server) trim() {
	ticker := time.NewTicker(trimInterval)
	defer ticker.Stop()
	last := int64(-1)
	for {
		select {
		case <-s.stopping:
			return
		case <-ticker.C:
		}
		m := s.engine.Metrics() // also sees replication and the other frontends
		requests := s.listener.Metrics().Requests.Load() + m.Commits + m.RelaxedAppends + m.TailReads + m.ColdReads
		if requests == last {
			s.pools.trim()
		}
		last = requests
	}
}
