package adminwire

import (
	"fmt"
	"strconv"
	"strings"
)

// GapRequest gives up the offsets of a partition that no copy has.
type GapRequest struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Within, if not empty, makes the request fail if any other offset is lost.
	Within Spans `json:"within,omitempty"`
	DryRun bool  `json:"dry_run,omitempty"`
}

// GapResponse says what is, or would be, given up.
type GapResponse struct {
	ErrorCode int16  `json:"error_code,omitempty"`
	Error     string `json:"error,omitempty"`
	Gaps
}

// Gaps describes the loss in one partition.
type Gaps struct {
	Lost Spans `json:"lost"`
	// Aborted lists the transactions whose outcome may have been recorded among the lost offsets and is known nowhere else.
	Aborted  []AbortedByGap `json:"aborted_transactions,omitempty"`
	Unusable Unusable       `json:"unusable,omitzero"`
	// Refilling lists the brokers whose replicas are incomplete until they have copied the leader's log. In a dry run it is a forecast.
	Refilling []int32 `json:"refilling,omitempty"`
}

// Unusable names the copies that may have records at lost offsets. A patch from them could revive a deleted key or mix two histories.
type Unusable struct {
	Brokers []int32 `json:"brokers,omitempty"`
	Store   bool    `json:"store,omitempty"`
	// Aborted says that a copy may have compacted a transaction there as committed, which an earlier acceptance has aborted.
	Aborted bool `json:"aborted,omitempty"`
}

// String returns sentences without the last full stop, or nothing if there is no such copy.
func (u Unusable) String() string {
	var sentences []string
	if len(u.Brokers) > 0 {
		sentences = append(sentences, fmt.Sprintf("Broker %s may have records there that cannot be used safely, as after a restore; accept-gap keeps them as salvage, within its limits",
			strings.ReplaceAll(strings.Trim(fmt.Sprint(u.Brokers), "[]"), " ", ", ")))
	}
	if u.Store {
		sentences = append(sentences, "Tiered storage has records there that cannot be used safely, because the log was compacted")
	}
	if u.Aborted {
		sentences = append(sentences, "An earlier accept-gap aborted a transaction there. If a restored replica has compacted it as committed, the older values of its keys may be lost too. Those that another replica still has become salvage when that replica is refilled; see ringlog salvage list")
	}
	return strings.Join(sentences, ". ")
}

// AbortedByGap is the part of a transaction that read_committed consumers will skip.
type AbortedByGap struct {
	ProducerID int64 `json:"producer_id"`
	Span
}

// Span is the offsets from First to Last, both included.
type Span struct {
	First int64 `json:"first"`
	Last  int64 `json:"last"`
}

// Spans ascend and do not overlap.
type Spans []Span

// Count returns the number of offsets.
func (s Spans) Count() (offsets int64) {
	for _, span := range s {
		offsets += span.Last - span.First + 1
	}
	return offsets
}

// String returns a list such as "100-199,250".
func (s Spans) String() string {
	parts := make([]string, len(s))
	for i, span := range s {
		if parts[i] = strconv.FormatInt(span.First, 10); span.Last > span.First {
			parts[i] += "-" + strconv.FormatInt(span.Last, 10)
		}
	}
	return strings.Join(parts, ",")
}

// ParseSpans reads the result of Spans.String.
func ParseSpans(text string) (spans Spans, err error) {
	for part := range strings.SplitSeq(text, ",") {
		first, last, isRange := strings.Cut(part, "-")
		if !isRange {
			last = first
		}
		from, fromErr := strconv.ParseUint(first, 10, 62)
		to, toErr := strconv.ParseUint(last, 10, 62)
		if fromErr != nil || toErr != nil || to < from || len(spans) > 0 && int64(from) <= spans[len(spans)-1].Last {
			return nil, fmt.Errorf("%q is not an ascending list of offsets and ranges, such as 100-199,250", text)
		}
		spans = append(spans, Span{int64(from), int64(to)})
	}
	return spans, nil
}
