package main

import (
	"math"
	"slices"
	"testing"
)

var orders = partition{"topic1", 0}

// scene is a ledger with a healthy ending in which nothing is served yet.
type scene struct {
	*ledger
	end ending
}

func (s *scene) write(offset int64, committed bool) mark {
	return s.acknowledged(entry{partition: orders, replicas: 3}, offset, committed)
}

func (s *scene) acknowledged(e entry, offset int64, committed bool) mark {
	m := s.send(e)
	s.acknowledge(m, offset, committed)
	return m
}

func (s *scene) keyed(offset int64, deletes bool) mark {
	return s.acknowledged(entry{partition: orders, key: "key", deletes: deletes}, offset, true)
}

func (s *scene) change(subject string, deletes bool) mark {
	return s.acknowledged(entry{partition: metadataLog, key: subject, deletes: deletes}, -1, true)
}

func (s *scene) commitOffset() mark {
	return s.acknowledged(entry{partition: offsetsLog, key: "group1"}, -1, true)
}

func (s *scene) serve(m mark) { s.end.served[position{orders, s.entries[m].offset}] = m }

// inTransaction serves a record at offset 0 of a partition with that stable offset.
func (s *scene) inTransaction(commits, visible bool, stable int64) {
	m := s.send(entry{partition: orders, replicas: 3, transactional: true, aborted: !commits})
	if s.commit(m, 0); commits {
		s.acknowledge(m, 0, true)
	}
	s.serve(m)
	if s.end.visible[position{orders, 0}], s.end.stable[orders] = visible, stable; visible {
		s.expose(m, 0)
	}
}

func (s *scene) damage(nodes ...int32) {
	for _, id := range nodes {
		s.damaged[id] = true
	}
	s.destroyed(nil, nil)
}

// loseMarker hides a committed record after faults on all its replicas.
func (s *scene) loseMarker() *entry {
	s.inTransaction(true, false, 2)
	s.damage(1, 2, 3)
	return &s.entries[0]
}

func (s *scene) compact() {
	s.entries[0].key = "key"
	clear(s.end.served)
}

func (s *scene) evictOutcome(offset int64) {
	list := salvageList{Evicted: []salvageEntry{{Topic: orders.topic, Reason: lostOutcome, From: offset, To: offset}}}
	s.noteListed(list)
	s.noteLostOutcomes(list)
}

func (s *scene) job() mark {
	m := s.write(0, true)
	s.serve(m)
	s.end.queue = orders.topic
	return m
}

func (s *scene) sourceRecord() mark {
	m := s.send(entry{partition: orders, atSource: true})
	s.entries[m].offset = 0
	return m
}

func (s *scene) cutOver(first bool) { s.promote(orders.topic, first, func(partition) int { return 3 }) }

func TestOracle(t *testing.T) {
	lost, fine := []class{Lost}, []class(nil)
	for name, c := range map[string]struct {
		want    []class
		history func(*scene)
	}{
		"served":                   {fine, func(s *scene) { s.serve(s.write(0, true)) }},
		"missing":                  {lost, func(s *scene) { s.write(0, true) }},
		"served at another offset": {lost, func(s *scene) { s.end.served[position{orders, 9}] = s.write(0, true) }},
		"unknown outcome":          {fine, func(s *scene) { s.send(entry{partition: orders}) }},
		"acks=1":                   {fine, func(s *scene) { s.write(0, false) }},
		"acks=1, consumed":         {lost, func(s *scene) { s.commit(s.write(0, false), 0) }},
		"acks=1, handed over":      {lost, func(s *scene) { s.entries[s.write(0, false)].handedOver = true }},

		"last copy destroyed": {fine, func(s *scene) { s.destroyed(marks{s.write(0, true): true}, nil) }},
		"one copy left": {lost, func(s *scene) {
			held := marks{s.write(0, true): true}
			s.destroyed(held, held)
		}},
		"gone before the fault":   {lost, func(s *scene) { s.write(0, true); s.destroyed(nil, nil) }},
		"loss stated":             {fine, func(s *scene) { s.write(5, true); s.stated(orders, 5, 5) }},
		"other offsets stated":    {lost, func(s *scene) { s.write(4, true); s.stated(orders, 5, math.MaxInt64) }},
		"written after statement": {lost, func(s *scene) { s.stated(orders, 0, math.MaxInt64); s.write(0, true) }},
		"topic deleted late": {fine, func(s *scene) {
			s.send(entry{partition: metadataLog, key: orders.topic, deletes: true})
			s.acknowledged(entry{partition: orders}, 0, true)
			s.end.exists = map[string]bool{}
		}},
		"topic not deleted": {lost, func(s *scene) {
			s.send(entry{partition: metadataLog, key: orders.topic, deletes: true})
			s.acknowledged(entry{partition: orders}, 0, true)
			s.end.exists = map[string]bool{orders.topic: true}
		}},
		"topic deleted": {fine, func(s *scene) { s.write(0, true); s.change(orders.topic, true) }},

		"one wrong clock": {lost, func(s *scene) { s.write(0, true); s.wrongClock[1], s.end.starts[orders] = true, 1 }},
		"two wrong clocks": {fine, func(s *scene) {
			s.write(0, true)
			s.wrongClock[1], s.wrongClock[2], s.end.starts[orders] = true, true, 1
		}},
		"two wrong clocks, not expired": {lost, func(s *scene) {
			s.write(1, true)
			s.wrongClock[1], s.wrongClock[2], s.end.starts[orders] = true, true, 1
		}},
		"one short retention": {lost, func(s *scene) { s.write(0, true); s.shortRetention[1], s.end.starts[orders] = true, 1 }},

		"compacted":         {fine, func(s *scene) { s.keyed(0, false); s.serve(s.keyed(1, false)) }},
		"newest value gone": {lost, func(s *scene) { s.serve(s.keyed(0, false)); s.keyed(1, false) }},
		"tombstone expired": {fine, func(s *scene) { s.keyed(0, false); s.keyed(1, true) }},
		"tombstone unseen":  {fine, func(s *scene) { s.keyed(0, false); s.send(entry{partition: orders, key: "key", deletes: true}) }},
		"expired, restored": {fine, func(s *scene) { s.write(0, true); s.loneClock = true; s.destroyed(nil, nil); s.loneClock = false }},
		"key revived":       {lost, func(s *scene) { s.serve(s.keyed(0, false)); s.keyed(1, true) }},
		"tombstone compacted, then restored": {fine, func(s *scene) {
			value := s.keyed(0, false)
			s.keyed(1, true)
			s.noteCompacted(nil)
			s.forgetCompacted(marks{value: true}, everyReplica)
			s.serve(value)
		}},
		"key revived by some replicas, and then the others are restored": {fine, func(s *scene) {
			value := s.keyed(0, false)
			s.keyed(1, true)
			s.noteCompacted(nil)
			s.noteCompacted(marks{value: true})
			s.forgetCompacted(marks{value: true}, everyReplica)
			s.serve(value)
		}},
		"compacted by an unacknowledged record that is destroyed": {fine, func(s *scene) {
			s.keyed(0, false)
			s.destroyed(marks{s.send(entry{partition: orders, key: "key"}): true}, nil)
		}},
		"gone although only another key is destroyed": {lost, func(s *scene) {
			s.keyed(0, false)
			s.destroyed(marks{s.send(entry{partition: orders, key: "other"}): true}, nil)
		}},
		"key revived although another node has a replica": {lost, func(s *scene) {
			value := s.keyed(0, false)
			s.keyed(1, true)
			s.noteCompacted(nil)
			s.forgetCompacted(marks{value: true}, func(partition) bool { return false })
			s.serve(value)
		}},
		"key revived after an unrelated fault": {lost, func(s *scene) {
			value := s.keyed(0, false)
			s.keyed(1, true)
			s.noteCompacted(nil)
			s.forgetCompacted(nil, everyReplica)
			s.serve(value)
		}},
		"key revived although a replica is current": {lost, func(s *scene) {
			value := s.keyed(0, false)
			s.keyed(1, true)
			later := s.write(2, true)
			s.noteCompacted(marks{later: true})
			s.forgetCompacted(marks{value: true, later: true}, everyReplica)
			s.serve(value)
			s.serve(later)
		}},
		"tombstone removed before its value": {lost, func(s *scene) {
			value := s.keyed(0, false)
			s.keyed(1, true)
			s.noteCompacted(marks{value: true})
			s.forgetCompacted(marks{value: true}, everyReplica)
			s.serve(value)
		}},
		"last commit":  {fine, func(s *scene) { s.commitOffset(); s.end.state["group1"] = s.commitOffset() }},
		"older commit": {lost, func(s *scene) { s.end.state["group1"] = s.commitOffset(); s.commitOffset() }},

		"salvaged after one fault": {lost, func(s *scene) { s.entries[s.write(0, true)].salvaged, s.faulty[1] = true, true }},
		"salvaged after a restore of the only metadata": {fine, func(s *scene) {
			m := s.write(0, true)
			s.entries[m].salvaged, s.entries[m].unlisted, s.entries[m].failedStatus, s.faulty[1] = true, true, true, true
		}},
		"only a warning after a restore of the only metadata": {lost, func(s *scene) {
			m := s.write(0, true)
			s.entries[m].unlisted, s.entries[m].salvaged, s.faulty[1] = true, true, true
		}},
		"salvaged after an accepted end":     {fine, func(s *scene) { s.acceptEnd(1, true).salvaged = true }},
		"gone after an accepted end":         {lost, func(s *scene) { s.acceptEnd(1, true) }},
		"salvaged, end of another disk":      {lost, func(s *scene) { s.acceptEnd(1, false).salvaged = true }},
		"salvaged, end of one of 3 replicas": {lost, func(s *scene) { s.acceptEnd(3, true).salvaged = true }},
		"salvaged after two faults": {fine, func(s *scene) {
			s.entries[s.write(0, true)].salvaged, s.faulty[1], s.faulty[2] = true, true, true
		}},
		"salvaged after a divergent write": {fine, func(s *scene) {
			s.entries[s.write(0, true)].salvaged, s.reported[orders] = true, true
			s.serve(s.write(0, true))
		}},
		"salvaged after an unread divergent write": {fine, func(s *scene) {
			s.serve(s.write(0, false))
			s.write(0, false)
			m := s.write(1, true)
			s.entries[m].salvaged, s.faulty[1], s.reported[orders] = true, true, true
		}},
		"salvaged as a divergent write": {fine, func(s *scene) {
			s.serve(s.write(0, true))
			divergent := s.write(0, true)
			s.entries[divergent].salvaged, s.reported[orders] = true, true
		}},
		"offset reused": {[]class{diverged, Lost}, func(s *scene) { s.write(0, true); s.serve(s.write(0, false)) }},
		"offset of a compacted tombstone reused": {fine, func(s *scene) {
			s.keyed(0, true)
			s.noteCompacted(nil)
			s.serve(s.write(0, true))
		}},
		"offset of a compacted aborted record reused after a restore": {fine, func(s *scene) {
			m := s.write(0, true)
			s.entries[m].aborted = true
			s.destroyed(nil, nil)
			s.serve(s.write(0, true))
		}},
		"offset reused after destruction": {fine, func(s *scene) {
			s.destroyed(marks{s.write(0, true): true}, nil)
			s.serve(s.write(0, true))
		}},

		"on disk while status fails":    {fine, func(s *scene) { s.end.stored[s.write(0, true)], s.end.healthy = true, false }},
		"on disk while status succeeds": {lost, func(s *scene) { s.end.stored[s.write(0, true)] = true }},
		"on no disk while status fails": {lost, func(s *scene) { s.write(0, true); s.end.healthy = false }},
		"unreadable while status succeeds": {[]class{falseHealth}, func(s *scene) {
			s.end.stored[s.write(0, true)], s.end.hidden[orders], s.end.defects = true, true, []string{"unreadable"}
		}},
		"in a reported remote object of an offline partition": {fine, func(s *scene) {
			m := s.write(0, true)
			s.entries[m].salvaged, s.end.stored[m], s.end.hidden[orders], s.end.healthy = true, true, true, false
		}},
		"salvaged after one fault while status fails": {lost, func(s *scene) {
			m := s.write(0, true)
			s.entries[m].salvaged, s.end.stored[m], s.end.healthy = true, true, false
		}},
		"unreadable while status fails": {fine, func(s *scene) { s.end.healthy, s.end.defects = false, []string{"unreadable"} }},

		"committed":                   {fine, func(s *scene) { s.inTransaction(true, true, 2) }},
		"committed, hidden":           {lost, func(s *scene) { s.inTransaction(true, false, 2) }},
		"aborted":                     {fine, func(s *scene) { s.inTransaction(false, false, 2) }},
		"aborted, visible":            {[]class{exposed}, func(s *scene) { s.inTransaction(false, true, 2) }},
		"aborted, one marker left":    {[]class{exposed}, func(s *scene) { s.inTransaction(false, true, 2); s.damage(1, 2) }},
		"aborted, markers destroyed":  {fine, func(s *scene) { s.inTransaction(false, true, 2); s.damage(1, 2, 3) }},
		"aborted after the faults":    {[]class{exposed}, func(s *scene) { s.damage(1, 2, 3); s.inTransaction(false, true, 2) }},
		"hanging":                     {[]class{falseHealth}, func(s *scene) { s.inTransaction(true, false, 0) }},
		"hanging after a stated loss": {[]class{falseHealth}, func(s *scene) { s.inTransaction(true, false, 0); s.stated(transactionLog, 0, 9) }},
		"hanging after a report":      {[]class{falseHealth}, func(s *scene) { s.inTransaction(true, false, 0); s.reported[orders] = true }},

		"marker lost":                      {lost, func(s *scene) { s.loseMarker() }},
		"marker lost, set aside":           {fine, func(s *scene) { s.loseMarker().setAside = true }},
		"marker lost, stated":              {fine, func(s *scene) { s.loseMarker(); s.stated(orders, 1, 1) }},
		"marker lost, divergence reported": {lost, func(s *scene) { s.loseMarker(); s.reported[orders] = true }},
		"marker lost, compacted":           {lost, func(s *scene) { s.loseMarker(); s.compact() }},
		"marker lost, copy evicted":        {fine, func(s *scene) { s.loseMarker(); s.evictOutcome(0) }},
		"marker lost, other copy evicted":  {lost, func(s *scene) { s.loseMarker(); s.evictOutcome(5) }},
		"set aside and compacted":          {fine, func(s *scene) { s.loseMarker().setAside = true; s.compact() }},
		"set aside and gone":               {lost, func(s *scene) { s.loseMarker().setAside = true; clear(s.end.served) }},
		"set aside without a fault":        {lost, func(s *scene) { s.inTransaction(true, false, 2); s.entries[0].setAside = true }},
		"plain record in an evicted copy":  {lost, func(s *scene) { s.keyed(0, false); s.evictOutcome(0) }},

		"job accepted":       {fine, func(s *scene) { m := s.job(); s.deliver(m, 0, true); s.deliver(m, 0, false) }},
		"job before a reset": {fine, func(s *scene) { s.job(); s.passJobs(orders.topic) }},
		"job after a reset":  {[]class{skipped}, func(s *scene) { s.passJobs(orders.topic); s.job() }},
		"job in the lag": {fine, func(s *scene) {
			m := s.job()
			s.checkLags(s.end, map[partition]int64{orders: 1})
			s.deliver(m, 0, true)
		}},
		"job not in the lag": {[]class{skipped}, func(s *scene) {
			m := s.job()
			s.checkLags(s.end, map[partition]int64{orders: 0})
			s.deliver(m, 0, true)
		}},
		"job compacted on another replica": {fine, func(s *scene) {
			s.end.queue = orders.topic
			s.serve(s.keyed(0, false))
			later := s.keyed(1, false)
			s.serve(later)
			s.deliver(later, 1, true)
		}},
		"last job of its key":     {[]class{skipped}, func(s *scene) { s.end.queue = orders.topic; s.serve(s.keyed(0, false)) }},
		"job never delivered":     {[]class{skipped}, func(s *scene) { s.job() }},
		"job not delivered again": {[]class{skipped}, func(s *scene) { s.deliver(s.job(), 0, false) }},
		"acks=1, delivered":       {lost, func(s *scene) { s.deliver(s.write(0, false), 0, true) }},

		"not promoted":                   {fine, func(s *scene) { s.sourceRecord() }},
		"promoted":                       {fine, func(s *scene) { s.serve(s.sourceRecord()); s.cutOver(true) }},
		"promoted without a record":      {lost, func(s *scene) { s.sourceRecord(); s.cutOver(true) }},
		"destroyed, then promoted":       {lost, func(s *scene) { s.destroyed(marks{s.sourceRecord(): true}, nil); s.cutOver(true) }},
		"destroyed between two attempts": {fine, func(s *scene) { s.destroyed(marks{s.sourceRecord(): true}, nil); s.cutOver(false) }},

		"topic gone":    {lost, func(s *scene) { s.change("topic2", false) }},
		"topic back":    {lost, func(s *scene) { s.change("topic2", true); s.end.exists["topic2"] = true }},
		"user gone":     {lost, func(s *scene) { s.change("user1", false) }},
		"user back":     {[]class{admitted}, func(s *scene) { s.change("user1", true); s.end.exists["user1"] = true }},
		"Deny ACL gone": {[]class{admitted}, func(s *scene) { s.change("deny1", false) }},
		"deletion of unknown outcome": {fine, func(s *scene) {
			s.change("user1", false)
			s.send(entry{partition: metadataLog, key: "user1", deletes: true})
		}},
	} {
		s := &scene{newLedger(), ending{healthy: true, served: map[position]mark{}, starts: map[partition]int64{}, state: map[string]mark{},
			exists: map[string]bool{}, stored: marks{}, hidden: map[partition]bool{}, visible: map[position]bool{}, stable: map[partition]int64{}}}
		c.history(s)
		if findings := s.judge(s.end); !slices.Equal(classes(findings), c.want) {
			t.Errorf("%s: got %v, want %v", name, findings, c.want)
		}
	}
}

func (s *scene) acceptEnd(replicas int, onDisk bool) *entry {
	m := s.write(0, true)
	s.entries[m].replicas, s.faulty[1] = replicas, true
	s.acceptEnds(func(partition) bool { return onDisk })
	return &s.entries[m]
}

func everyReplica(partition) bool { return true }
