package mirror

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"ringlog/internal/auth/clientauth"
	"ringlog/meta"
)

// State says what a mirror, a topic or a partition is doing. The texts appear in JSON.
type State string

// The states. A topic or mirror has the last one, in this order, that one of its partitions has.
const (
	StatePromoted     State = "promoted"
	StateMirroring    State = "mirroring"
	StatePaused       State = "paused"
	StateStopping     State = "stopping"
	StateStarting     State = "starting"
	StateOffline      State = "offline"
	StateRetrying     State = "retrying"
	StateUnreachable  State = "unreachable"
	StateDenied       State = "denied"
	StateDeleted      State = "source-deleted"
	StateRecreated    State = "source-recreated"
	StateOtherCluster State = "other-cluster"
	StateUnsupported  State = "unsupported"
	StateOverrun      State = "overrun"
	StateDiverged     State = "diverged"
)

var states = []State{
	StatePromoted, StateMirroring, StatePaused, StateStopping, StateStarting, StateOffline, StateRetrying, StateUnreachable,
	StateDenied, StateDeleted, StateRecreated, StateOtherCluster, StateUnsupported, StateOverrun, StateDiverged,
}

func (s State) rank() int { return slices.Index(states, s) }

// Failing reports whether copying has stopped against the operator's intent.
func (s State) Failing() bool { return s.rank() >= StateOffline.rank() }

// Failing returns the state of each mirror that is failing, by name.
func Failing(mirrors []Status) map[string]string {
	failing := map[string]string{}
	for i := range mirrors {
		if m := &mirrors[i]; m.State.Failing() {
			failing[m.Name] = string(m.State)
		}
	}
	return failing
}

// Summary is the progress of a mirror, a topic or a partition. Nil values are unknown.
type Summary struct {
	State State `json:"state"`
	// Detail is the cause of the state.
	Detail     string `json:"detail,omitempty"`
	LagRecords *int64 `json:"lag_records"`
	// LagSeconds is the time since the copy was last complete.
	LagSeconds *float64 `json:"lag_seconds"`
	ETASeconds *float64 `json:"eta_seconds"`
	// CopiedRecords and LostRecords count offsets, like LagRecords.
	CopiedRecords  int64   `json:"copied_records"`
	LostRecords    int64   `json:"lost_records"`
	BytesPerSecond float64 `json:"bytes_per_second"`
	// GainPerSecond is by how many records a second the lag shrinks.
	GainPerSecond float64 `json:"gain_per_second"`
}

// Status describes a mirror.
type Status struct {
	Name              string   `json:"name"`
	Source            []string `json:"source"`
	SourceCluster     string   `json:"source_cluster"`
	TopicPattern      string   `json:"topic_pattern"`
	GroupPattern      string   `json:"group_pattern"`
	BytesPerSecondMax int64    `json:"throttle_bytes_per_second"`
	Summary
	Groups           int           `json:"groups"`
	GroupsAgeSeconds *float64      `json:"groups_age_seconds"`
	Notes            []string      `json:"notes"`
	Topics           []TopicStatus `json:"topics"`
}

// TopicStatus describes a topic of a mirror.
type TopicStatus struct {
	Name string `json:"name"`
	Summary
	Partitions []PartitionStatus `json:"partitions"`
}

// PartitionStatus describes a mirrored partition. Unknown offsets are -1.
type PartitionStatus struct {
	Partition int32 `json:"partition"`
	Leader    int32 `json:"leader"`
	Summary
	// End follows the last mirrored record that is committed, and StableEnd is the last stable offset.
	End       int64 `json:"end"`
	StableEnd int64 `json:"stable_end"`
	// SourceEnd and LastKnownLag are from the last response of the source, ContactAgeSeconds ago.
	SourceEnd         int64    `json:"source_end"`
	LastKnownLag      *int64   `json:"last_known_lag"`
	ContactAgeSeconds *float64 `json:"contact_age_seconds"`
	// LostFrom and LostTo, inclusive, are the last range that the source deleted before it was copied.
	LostFrom int64 `json:"lost_from"`
	LostTo   int64 `json:"lost_to"`
	// Aborted counts the transactions that the promotion aborted.
	Aborted int32 `json:"aborted_transactions"`
	// DivergedAt, if set, is an offset at which the source differs. It may differ at earlier offsets too.
	DivergedAt *int64 `json:"diverged_at,omitempty"`
}

// summarize combines the parts of a topic or mirror. Its lag is unknown if that of any part is.
func summarize(parts []Summary) Summary {
	total := Summary{State: StatePromoted, LagRecords: new(int64), LagSeconds: new(float64)}
	for _, part := range parts {
		if part.State.rank() > total.State.rank() || part.State == StateMirroring && total.State == StateMirroring && total.Detail == "" {
			total.State, total.Detail = part.State, part.Detail
		}
		total.CopiedRecords += part.CopiedRecords
		total.LostRecords += part.LostRecords
		total.BytesPerSecond += part.BytesPerSecond
		total.GainPerSecond += part.GainPerSecond
		switch {
		case part.State == StatePromoted:
		case part.LagRecords == nil || total.LagRecords == nil:
			total.LagRecords, total.LagSeconds = nil, nil
		default:
			*total.LagRecords += *part.LagRecords
			*total.LagSeconds = max(*total.LagSeconds, *part.LagSeconds)
		}
	}
	if total.State == StatePromoted {
		total.LagRecords, total.LagSeconds = nil, nil
	}
	total.estimate()
	return total
}

func (s *Summary) estimate() {
	switch {
	case s.LagRecords == nil:
	case *s.LagRecords == 0:
		s.ETASeconds = new(0.0)
	case s.GainPerSecond > 0:
		s.ETASeconds = new(float64(*s.LagRecords) / s.GainPerSecond)
	}
}

var errorStates = []struct {
	state State
	errs  []error
}{
	{StateOtherCluster, []error{errOtherCluster}},
	{StateRecreated, []error{errRecreated}},
	{StateDeleted, []error{errDeleted}},
	{StateUnsupported, []error{errUnsupported}},
	{StateDenied, []error{
		errCredentials, clientauth.ErrNoTicket, kerr.SaslAuthenticationFailed, kerr.UnsupportedSaslMechanism, kerr.IllegalSaslState, kerr.TopicAuthorizationFailed, kerr.ClusterAuthorizationFailed,
	}},
	{StateUnreachable, []error{errUnreachable}},
}

// stateOf classifies an error after which a partition tries again.
func stateOf(err error) State {
	for _, row := range errorStates {
		if slices.ContainsFunc(row.errs, func(target error) bool { return errors.Is(err, target) }) {
			return row.state
		}
	}
	return StateRetrying
}

func describeFault(p meta.MirrorPartition) (State, string) {
	state, cause := faultCause(p)
	return state, cause + "; keep the copy with ringlog mirror failover, or replace it with ringlog mirror resync"
}

func faultCause(p meta.MirrorPartition) (State, string) {
	switch p.Fault {
	case meta.MirrorLostMarkers:
		return StateOverrun, fmt.Sprintf("the source deleted the records from offset %d on while a transaction was open", p.FaultOffset)
	case meta.MirrorLostTombstones:
		return StateOverrun, fmt.Sprintf("the copy fell further behind than delete.retention.ms, so it may miss tombstones after offset %d", p.FaultOffset)
	}
	return StateDiverged, fmt.Sprintf("the source has lost records or has others at offset %d, so this may be the only copy", p.FaultOffset)
}
