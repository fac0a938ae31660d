package adminwire

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// DamageState says what becomes of a replica's unreadable records.
type DamageState string

// The states of a Damage.
const (
	DamageChecking  DamageState = "checking"  // the other replicas have not been asked yet
	DamageRepairing DamageState = "repairing" // the records are being copied from other replicas or tiered storage
	DamageRepaired  DamageState = "repaired"  // that has just ended
	DamageWaiting   DamageState = "waiting"   // only a broker or a remote store that does not respond may have them, or see Damage.Successors
	DamageLost      DamageState = "lost"      // no copy has some of them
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
	// Successors lists the brokers to which this leader has not been able to hand over. They may have older values that it lacks.
	Successors []int32 `json:"successors,omitempty"`
	// StoreAbsent says that tiered storage has the records and did not respond.
	StoreAbsent bool `json:"store_absent,omitempty"`
	// GivenUp says that the records are intact, but lie in an accepted gap, and that Error keeps them from being replaced.
	GivenUp bool `json:"given_up,omitempty"`
	// Lost has the offsets that no copy can supply. It is empty if they cannot be accepted as a gap; the remedy is then a trim.
	Lost Spans `json:"lost,omitempty"`
	// Unusable names the copies that may have some of Lost nevertheless.
	Unusable Unusable `json:"unusable,omitzero"`
	// Aborts counts the transactions whose earlier records are aborted along with Lost. It is AbortsUnknown if the leader could not tell.
	Aborts int `json:"aborts,omitempty"`
	// Compacted says that older values of the lost keys may apply again.
	Compacted bool `json:"compacted,omitempty"`
	// Error says why the last attempt at a repair failed.
	Error string `json:"error,omitempty"`
	// TrimTo is the lowest start offset at which some replica is intact. TrimDeletes says that records below it are readable.
	TrimTo      int64 `json:"trim_to,omitempty"`
	TrimDeletes bool  `json:"trim_deletes,omitempty"`
	// TrimDeletesRemote says that tiered storage has some of those.
	TrimDeletesRemote bool `json:"trim_deletes_remote,omitempty"`
}

// AbortsUnknown is a value of Damage.Aborts.
const AbortsUnknown = -1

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
	switch {
	case d.GivenUp:
		return "These offsets are an accepted gap, or a transaction that one has aborted. The replica still has their records, serves none of them, and cannot set them aside: " + d.Error +
			". Free space on its disk, or correct that error. The broker keeps trying."
	case len(d.Successors) > 0:
		return fmt.Sprintf("This leader may lack older values of the keys of a transaction that accept-gap aborted, and hands over once broker %[1]s is in sync. "+
			"Check the disk, network and log there. If that cannot be corrected, reassign the partition without broker %[1]s, which may lose those values and the unreadable offsets.", d.successors())
	case d.State == DamageChecking:
		return "The broker is looking for an intact replica."
	case d.State == DamageWaiting && len(d.Absent) == 0:
		return "Tiered storage has these records and does not respond. Restore access to it; `ringlog tier status` has the cause."
	case d.State == DamageWaiting:
		return fmt.Sprintf("Start broker %s, which may have an intact replica, or upgrade it if it runs an older release. If it is lost, reassign the partition. Trim nothing before that.", strings.Trim(fmt.Sprint(d.Absent), "[]"))
	case d.State == DamageLost && len(d.Lost) > 0:
		return fmt.Sprintf("No copy %s %s. Put removed segment files back, or give these offsets up with `%s`. %s.",
			d.verb(), d.lostOffsets(), strings.Join(d.giveUp().Command, " "), cmp.Or(d.furtherLoss(), "All other records are kept"))
	case d.State == DamageLost:
		return "No replica is intact. Put removed segment files back and restart, or give these records up with " + d.trimRemedy() + "."
	case d.Error != "":
		return "The repair is tried again after an error: " + d.Error + "."
	}
	return "The records are copied again from an intact copy."
}

func (d *Damage) successors() string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(d.Successors), "[]"), " ", " or ")
}

func (d *Damage) handoverFixes() []Fix {
	return []Fix{
		{Steps: []Step{{Action: ActionWait, Note: "the leader hands over once broker " + d.successors() + " is in sync; check the disk, network and log there"}}},
		{When: "no such broker can get in sync", LosesData: true, Loss: "possibly " + d.Offsets() + ", and the older values of the keys of a transaction that accept-gap aborted",
			Steps: []Step{{Action: ActionManual, Note: fmt.Sprintf("reassign %s-%d without broker %s", d.Topic, d.Partition, d.successors())}}},
	}
}

func (d *Damage) trimRemedy() string {
	trim := "`" + strings.Join(d.giveUp().Command, " ") + "`"
	dump := fmt.Sprintf("`ringlog dump %s-%d --records --live`", d.Topic, d.Partition)
	if operand := Operands(d.Topic); operand != d.Topic {
		dump = fmt.Sprintf("`ringlog dump --records --live %s-%d`", operand, d.Partition)
	}
	if d.TrimDeletes {
		trim += fmt.Sprintf(". That also deletes intact records below offset %d. They become salvage, within its limits; "+
			"to be sure, export them first, on each replica's host, with %s", d.TrimTo, dump)
	}
	if d.TrimDeletesRemote {
		trim += ". Those that only tiered storage has are neither set aside nor dumped: consume them first"
	}
	return trim
}

// spansNamedMax is how many lost ranges a remedy lists one by one.
const spansNamedMax = 16

func (d *Damage) namedSpans() Spans {
	if len(d.Lost) > spansNamedMax {
		return Spans{{d.Lost[0].First, d.Lost[len(d.Lost)-1].Last}}
	}
	return d.Lost
}

func (d *Damage) lostOffsets() string {
	if len(d.Lost) > spansNamedMax {
		return fmt.Sprintf("%d offsets within %s", d.Lost.Count(), d.namedSpans())
	}
	return "offsets " + d.Lost.String()
}

// verb completes "no copy".
func (d *Damage) verb() string {
	if d.Unusable.String() != "" {
		return "can supply"
	}
	return "has"
}

// furtherLoss says what else accepting the gap changes, or is empty.
func (d *Damage) furtherLoss() string {
	var sentences []string
	if unusable := d.Unusable.String(); unusable != "" {
		sentences = append(sentences, unusable)
	}
	switch {
	case d.Aborts == AbortsUnknown:
		sentences = append(sentences, "That may also abort earlier records of transactions, which --dry-run lists")
	case d.Aborts > 0:
		sentences = append(sentences, fmt.Sprintf("That also aborts the earlier records of %d transaction(s), which --dry-run lists", d.Aborts))
	}
	if d.Compacted && d.Aborts != 0 {
		sentences = append(sentences, "Compaction may already have removed the values that those records replaced")
	}
	if d.Compacted {
		sentences = append(sentences, "A key whose newest record or tombstone is lost may get an older value back")
	}
	return strings.Join(sentences, ". ")
}

// giveUp returns the command for DamageLost.
func (d *Damage) giveUp() Step {
	verb, flags := "trim", []string{"--partition", fmt.Sprint(d.Partition), "--to", fmt.Sprint(d.TrimTo), "--yes"}
	if len(d.Lost) > 0 {
		verb, flags[2], flags[3] = "accept-gap", "--offsets", d.namedSpans().String()
	}
	if Operands(d.Topic) != d.Topic {
		return Run(slices.Concat([]string{"topic", verb}, flags, []string{"--", d.Topic})...)
	}
	return Run(slices.Concat([]string{"topic", verb, d.Topic}, flags)...)
}

// Fixes is Remedy for programs. It is empty after a repair.
func (d *Damage) Fixes() []Fix {
	switch {
	case d.State == DamageRepaired:
		return nil
	case d.GivenUp:
		return []Fix{{Steps: []Step{{Action: ActionManual, Note: "free space on the replica's disk, or correct this error: " + d.Error}}}}
	case len(d.Successors) > 0:
		return d.handoverFixes()
	case d.State == DamageWaiting && len(d.Absent) == 0:
		return []Fix{{Steps: []Step{{Action: ActionManual, Note: "restore access to tiered storage"}}}}
	case d.State == DamageWaiting:
		var start Fix
		for _, broker := range d.Absent {
			start.Steps = append(start.Steps, Step{Action: ActionStart, Note: "only if its process has ended; otherwise repair its network or disk, or upgrade it if it runs an older release"}.On(broker))
		}
		return []Fix{start}
	case d.State != DamageLost:
		return []Fix{{Steps: []Step{{Action: ActionWait, Note: d.Remedy()}}}}
	}
	giveUp := Fix{Steps: []Step{d.giveUp()}, LosesData: true, Loss: fmt.Sprintf("all records of %s-%d below offset %d", d.Topic, d.Partition, d.TrimTo)}
	if len(d.Lost) > 0 {
		giveUp.Loss, giveUp.LostOffsets = fmt.Sprintf("%s of %s-%d, which no copy %s", d.lostOffsets(), d.Topic, d.Partition, d.verb()), new(d.Lost.Count())
		if further := d.furtherLoss(); further != "" {
			giveUp.Loss += ". " + further
		}
		if d.Aborts != 0 {
			giveUp.LostOffsets = nil
		}
	}
	return []Fix{giveUp}
}
