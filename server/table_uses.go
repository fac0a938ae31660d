package server

import (
	"log/slog"
	"slices"
	"time"

	"ringlog/internal/base/limits"
)

const (
	tableCheckInterval = 2 * time.Second
	// tableLogInterval is how often a table that stays at a level, or swings around it, is logged again.
	tableLogInterval = time.Hour
)

// tableUses measures every table that has a limit. See limits.Table.
func (s *Server) tableUses() []limits.Use {
	if !s.started.Load() {
		return nil
	}
	uses := append(s.broker.TableUses(s.config.MetricTopicsMax), connectionUse(s.listener), s.producers.Use(),
		limits.Use{Table: limits.PartitionProducers, Used: s.producers.Largest(), Max: limits.PartitionProducersMax})
	return slices.DeleteFunc(uses, func(u limits.Use) bool { return u.Max <= 0 })
}

// fullTables returns the tables that need an operator.
func (s *Server) fullTables() []limits.Use {
	return slices.DeleteFunc(s.tableUses(), func(u limits.Use) bool { return u.Level() == limits.Normal })
}

// connectionUse describes the fullest listener.
func connectionUse(l listener) (use limits.Use) {
	switch l := l.(type) {
	case listenerGroup:
		for _, member := range l {
			if u := connectionUse(member); use.Max == 0 || u.Percent() > use.Percent() {
				use = u
			}
		}
	case limitedListener:
		return connectionUse(l.listener)
	case interface{ Connections() (open, limit int) }:
		open, limit := l.Connections()
		return limits.Use{Table: limits.Connections, Used: int64(open), Max: int64(limit)}
	}
	return use
}

func (s *Server) watchTables() {
	logged := tableLog{}
	for ticks := time.Tick(tableCheckInterval); ; {
		select {
		case <-s.stopping:
			return
		case now := <-ticks:
			for _, u := range s.fullTables() {
				logged.warn(s.config.Logger, now, u)
			}
		}
	}
}

// tableLog has the last line about each table.
type tableLog map[limits.Table]tableLine

type tableLine struct {
	level limits.Level
	at    time.Time
}

func (l tableLog) warn(log *slog.Logger, now time.Time, u limits.Use) {
	level, about := u.Level(), u.Table.Describe()
	if last := l[u.Table]; level <= last.level && now.Sub(last.at) < tableLogInterval {
		return
	}
	if l[u.Table] = (tableLine{level, now}); level == limits.Near {
		log.Warn("a limit is nearly reached", "limit", string(u.Table), "used", u.Used, "max", u.Max, "at_limit", about.Effect, "remedy", about.Remedy)
	} else {
		log.Warn("a limit is reached", "limit", string(u.Table), "used", u.Used, "max", u.Max, "effect", about.Effect, "remedy", about.Remedy)
	}
}
