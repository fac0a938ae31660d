package features

import (
	"fmt"
	"strings"
)

// DamageState says what becomes of a replica's unreadable records.
type DamageState string

// The states of a Damage.
const (
	DamageChecking  DamageState = "checking"  // the other replicas have not been asked yet
	DamageRepairing DamageState = "repairing" // another replica is intact, and this one is copied from it
	DamageRepaired  DamageState = "repaired"  // that has just ended
	DamageWaiting   DamageState = "waiting"   // only a broker that does not respond may have an intact replica
	DamageLost      DamageState = "lost"      // no replica is intact
)

// Damage describes a replica with corrupt or missing records.
type Damage struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// From and To are the first and the last unreadable offset. Ranges counts the separate ranges between them.
	From   int64       `json:"from"`
	To     int64       `json:"to"`
	Ranges int         `json:"ranges"`
	State  DamageState `json:"state"`
	// Absent lists the brokers that did not respond.
	Absent []int32 `json:"absent,omitempty"`
	// TrimTo is the lowest start offset at which some replica is intact. TrimDeletes says that records below it are readable.
	TrimTo      int64 `json:"trim_to,omitempty"`
	TrimDeletes bool  `json:"trim_deletes,omitempty"`
	// TrimDeletesRemote says that tiered storage has some of those.
	TrimDeletesRemote bool `json:"trim_deletes_remote,omitempty"`
}

// Pending reports whether the broker is still working on the damage.
func (d *Damage) Pending() bool { return d.State == DamageChecking || d.State == DamageRepairing }

// Offsets names the unreadable offsets.
func (d *Damage) Offsets() string {
	if d.Ranges > 1 {
		return fmt.Sprintf("%d ranges within offsets %d to %d", d.Ranges, d.From, d.To)
	}
	return fmt.Sprintf("offsets %d to %d", d.From, d.To)
}

// Remedy says what an operator can do, and marks commands with backquotes.
func (d *Damage) Remedy() string {
	trim := fmt.Sprintf("`ringlog topic trim %s --partition %d --to %d --yes`", d.Topic, d.Partition, d.TrimTo)
	dump := fmt.Sprintf("`ringlog dump %s-%d --records --live`", d.Topic, d.Partition)
	if operand := Operands(d.Topic); operand != d.Topic {
		trim = fmt.Sprintf("`ringlog topic trim --partition %d --to %d --yes %s`", d.Partition, d.TrimTo, operand)
		dump = fmt.Sprintf("`ringlog dump --records --live %s-%d`", operand, d.Partition)
	}
	if d.TrimDeletes {
		trim += fmt.Sprintf(". That also deletes intact records below offset %d. They become salvage, within its limits; "+
			"to be sure, export them first, on each replica's host, with %s", d.TrimTo, dump)
	}
	if d.TrimDeletesRemote {
		trim += ". Those that only tiered storage has are neither set aside nor dumped: consume them first"
	}
	switch d.State {
	case DamageChecking:
		return "The broker is looking for an intact replica."
	case DamageWaiting:
		return fmt.Sprintf("Start broker %s, which may have an intact replica, or upgrade it if it runs an older release. If it is lost, reassign the partition. Trim nothing before that.", strings.Trim(fmt.Sprint(d.Absent), "[]"))
	case DamageLost:
		return "No replica is intact. Put removed segment files back and restart, or give these records up with " + trim + "."
	}
	return "The replica is copied again from an intact one."
}
