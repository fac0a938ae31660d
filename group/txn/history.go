package txn

// historyBytesMax bounds the histories of one machine.
const historyBytesMax = 2 << 20

// emptyMapBytes is the approximate memory of the smallest history.last.
const emptyMapBytes = 256

// Prior names the previous transaction of the same producer epoch that included a partition. A partition that lacks its
// marker has lost it. The zero value means that there was none.
type Prior struct {
	Serial int32 `json:",omitempty"`
	// Unsure makes Serial an upper bound.
	Unsure bool `json:",omitempty"`
}

// history has the Priors of a transactional id. It is not stored: Replay rebuilds it from the records that compaction has left.
// It stays empty for producers that take a new epoch for each transaction.
type history struct {
	producer Producer
	// It covers the transactions after unknown, up to through. unknown is 0 if that is the whole epoch.
	unknown, through int32
	last             map[Partition]int32
	bytes            int64
	// decided are the partitions of transaction through+1, once it is prepared.
	decided []Partition
}

// writer returns the producer whose batches belong to the open transaction.
func (e *entry) writer() Producer {
	switch {
	case e.State == Ongoing:
	case e.forced:
		return Producer{e.Producer.ID, e.Producer.Epoch - 1}
	case e.previous != NoProducer:
		return e.previous
	}
	return e.Producer
}

// advance returns the history after a record of e. It may modify h.last.
func (h history) advance(e *entry) history {
	contiguous := h.through == e.serial-1 && h.producer == e.writer()
	switch {
	case e.State.Open():
		if !contiguous {
			h = history{producer: e.writer(), unknown: e.serial - 1, through: e.serial - 1}
		}
		if e.State.prepared() {
			h.decided = e.Partitions
		}
		return h
	case e.State == Empty || e.writer() != e.Producer: // a new epoch begins
		return history{producer: e.Producer, through: e.serial}
	case !contiguous || h.decided == nil:
		return history{producer: e.Producer, unknown: e.serial, through: e.serial}
	}
	for _, p := range h.decided {
		h.note(p, e.serial)
	}
	h.through, h.decided = e.serial, nil
	return h
}

// note records the last transaction that included a partition.
func (h *history) note(p Partition, serial int32) {
	if h.last == nil {
		h.last, h.bytes = map[Partition]int32{}, emptyMapBytes
	}
	if _, known := h.last[p]; !known {
		h.bytes += int64(2*partitionBytes + len(p.Topic))
	}
	h.last[p] = serial
}

// priors returns one Prior for each partition, or nil if the epoch has had no transaction.
func (h history) priors(partitions []Partition) []Prior {
	if h.last == nil && h.unknown == 0 {
		return nil
	}
	priors := make([]Prior, len(partitions))
	for i, p := range partitions {
		if serial, known := h.last[p]; known {
			priors[i].Serial = serial
		} else if h.unknown != 0 {
			priors[i] = Prior{h.unknown, true}
		}
	}
	return priors
}

func (m *Machine) allHistoryBytes() int64 { return m.historyBytes + m.idle.histories.bytes }

// shrinkHistories frees at least a quarter of historyBytesMax, so that it does not run at every step. It begins with
// the measures that lose least.
func (m *Machine) shrinkHistories() {
	const target = historyBytesMax / 4 * 3
	m.packOlderHalf()
	if m.allHistoryBytes() > target {
		m.idle.forgetHistories(func(h *packedHistory) bool { return h.uniform })
	}
	if m.historyBytes > target {
		m.forgetHistories()
	}
	if m.allHistoryBytes() > target {
		m.idle.forgetHistories(func(*packedHistory) bool { return true })
	}
}

func (m *Machine) forgetHistories() {
	for _, e := range m.entries { // any order: entries are independent
		if h := &e.history; h.last != nil {
			h.unknown, h.last, h.bytes = h.through, nil, 0
		}
	}
	m.historyBytes = 0
}
