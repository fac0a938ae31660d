package health

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"ringlog/internal/adminwire"
)

// damagesNamedMax bounds the damaged or duplicate replicas that are named for one broker. The rest appear as those are settled.
const damagesNamedMax = 20

// finding is a problem of a broker that has a remedy of its own.
type finding struct {
	predicate, remedy string
	fixes             []fix
}

// HideTopics replaces the names of the topics that are not visible by a placeholder. It leaves copies of b unchanged.
func (b *Broker) HideTopics(visible func(topic string) bool) {
	b.Damage, b.TierUnreadable = slices.Clone(b.Damage), slices.Clone(b.TierUnreadable)
	b.Lost, b.Hanging = slices.Clone(b.Lost), slices.Clone(b.Hanging)
	for i := range b.Hanging {
		if h := &b.Hanging[i]; !visible(h.Topic) {
			h.Topic = "TOPIC"
		}
	}
	for i := range b.Lost {
		if log := &b.Lost[i]; !visible(log.Topic) {
			log.Topic = "TOPIC"
		}
	}
	for i := range b.TierUnreadable {
		if f := &b.TierUnreadable[i]; !visible(f.Topic) {
			f.Topic = "TOPIC"
		}
	}
	for i := range b.Damage {
		if d := &b.Damage[i]; !visible(d.Topic) {
			d.Topic, d.Error = "TOPIC", ""
		}
	}
}

func unreadableRecords(b *Broker) (found []finding) {
	for i := range b.Damage {
		if d := &b.Damage[i]; d.State != adminwire.DamageRepaired && len(found) < damagesNamedMax {
			cause, remedy := explainDamage(d)
			found = append(found, finding{fmt.Sprintf("cannot read %s of %s-%d%s", d.Offsets(), d.Topic, d.Partition, cause), remedy, damageFixes(b.ID, d)})
		}
	}
	return found
}

// damageFixes offers the files' return before their loss, as the remedy does.
func damageFixes(broker int32, d *adminwire.Damage) []fix {
	fixes := d.Fixes()
	if !fixes[0].LosesData {
		return fixes
	}
	restore := manual("put them back, and restart the broker if they replace corrupt files").On(broker)
	return append([]fix{lossless("the segment files were moved away, or a backup has them", restore)}, fixes...)
}

// explainDamage returns the end of the summary, and the remedy.
func explainDamage(d *adminwire.Damage) (cause, remedy string) {
	describe := runOn([]string{d.Topic}, "topic", "describe")
	switch {
	case d.GivenUp:
		return ", which were given up, and cannot set them aside (" + d.Error + ")", "Correct that error, and check the free space with `ringlog disk list`."
	case len(d.Successors) > 0:
		return ", and waits to hand over to a replica that may have older values", fmt.Sprintf("Check the disks, network and logs of brokers %v until %s shows one in sync.", d.Successors, describe)
	case d.State == adminwire.DamageWaiting && len(d.Absent) == 0:
		return ", and tiered storage, which has them, does not respond", storeAccessRemedy
	case d.State == adminwire.DamageWaiting:
		return fmt.Sprintf(", and brokers %v, which may have them, do not respond", d.Absent),
			fmt.Sprintf("Bring each back, and trim nothing until %s shows it in sync.", describe)
	case d.State == adminwire.DamageLost && len(d.Lost) > 0:
		return ", and no copy can supply them all", fmt.Sprintf("Put removed segment files back, or give the lost offsets up with %s.", d.Fixes()[0].Steps[0])
	case d.State == adminwire.DamageLost:
		export := when(d.TrimDeletes || d.TrimDeletesRemote, "export the intact records below offset %d and ", d.TrimTo)
		return ", and no replica is intact", fmt.Sprintf("Put removed segment files back and restart, or %srun %s.", export, d.Fixes()[0].Steps[0])
	}
	return when(d.Error != "", ", and the last repair failed (%s)", d.Error), "Check the disk with `ringlog doctor` on its host while the broker tries to repair them from other copies."
}

// Withheld describes the logs on one disk that stay offline because a newer copy may be on another.
type Withheld struct {
	Path string `json:"path"`
	Logs int    `json:"logs"`
	// Missing names the offline disks. It is empty if the logs last lived on a disk that was given up.
	Missing string `json:"missing,omitempty"`
	// Reopens says that the broker takes all those disks back without a restart.
	Reopens bool `json:"reopens,omitempty"`
	// Doubted says that some of the logs are not known to have moved: the broker only cannot rule it out.
	Doubted bool `json:"doubted,omitempty"`
	// Restored says that Path is an older copy of the disk. Logs includes those that it lacks.
	Restored bool `json:"restored,omitempty"`
	// Unproven says that this copy may also be complete.
	Unproven bool `json:"unproven,omitempty"`
	// Copies is set instead of Path for one log that is on several disks. It has the directories other than the one that
	// was last in use, or all if that is not recorded.
	Copies []string `json:"copies,omitempty"`
	// RenameTo is set if Path is a directory of an interrupted move. It is the name under which the broker uses it.
	RenameTo string `json:"rename_to,omitempty"`
}

func withheldCount(b *Broker) (logs int64) {
	for _, w := range b.Withheld {
		logs += int64(w.Logs)
	}
	return logs
}

func withheldLogs(b *Broker) (found []finding) {
	stop, start, restart := do(adminwire.ActionStop, b.ID), do(adminwire.ActionStart, b.ID), do(adminwire.ActionRestart, b.ID)
	for _, w := range b.Withheld {
		if w.RenameTo != "" {
			found = append(found, finding{fmt.Sprintf("has %s from an interrupted move, and no metadata lists that log", w.Path),
				fmt.Sprintf("Restart the broker with all its disks or, if `ringlog disk list` lacks one for good, stop it and rename that directory to %s.", w.RenameTo), []fix{
					lossless("", manual("mount all its disks").On(b.ID), restart),
					lossless("a disk is lost", stop, manual(fmt.Sprintf("rename %s to %s", w.Path, w.RenameTo)).On(b.ID), start)}})
			continue
		}
		if len(w.Copies) > 0 {
			if len(found) < damagesNamedMax {
				found = append(found, duplicateLog(b.ID, w.Copies))
			}
			continue
		}
		if w.Restored {
			found = append(found, restoredDisk(b.ID, w))
			continue
		}
		remedy := fmt.Sprintf("List the disk that was given up in log.dirs again or, if it is lost, run `ringlog disk accept %s` on the broker's host, and restart.", shellWord(w.Path))
		accept, loss := run("disk", "accept", w.Path).On(b.ID), fmt.Sprintf("the records that only the other disk has, in %d log(s)", w.Logs)
		fixes := []fix{lossless("", manual("list the disk that was given up in log.dirs").On(b.ID), restart), lossy("that disk is lost", loss, accept, restart)}
		if w.Missing != "" {
			last, then := restart, ", and restart the broker"
			if w.Reopens {
				last, then = wait("the broker reopens the disk"), ": the broker needs no restart"
			}
			fixes = []fix{lossless("", manual("mount "+w.Missing).On(b.ID), last), lossy("that disk is lost", loss, manual("remove "+w.Missing+" from log.dirs").On(b.ID), restart)}
			remedy = fmt.Sprintf("Mount %s, which `ringlog disk list` shows as offline%s.", w.Missing, then)
			if w.Doubted {
				fixes = append(fixes, lossy(w.Path+" was not restored from a backup or snapshot", "nothing if that is so, and otherwise "+loss, accept, restart))
				remedy = fmt.Sprintf("Mount %s%s (or, if nothing was restored, run `ringlog disk accept %s` and restart to serve these logs meanwhile).", w.Missing, then, shellWord(w.Path))
			}
		}
		found = append(found, finding{fmt.Sprintf("keeps %d log(s) on %s offline, because they may be outdated copies", w.Logs, w.Path), remedy, fixes})
	}
	return found
}

func restoredDisk(broker int32, w Withheld) finding {
	loss := fmt.Sprintf("the records written to %d log(s) since the copy was made that no other replica has", w.Logs)
	what := "an older copy of the disk"
	if w.Unproven {
		what = "a copy that may be older than the disk, whose last use did not end with a clean shutdown"
	}
	return finding{fmt.Sprintf("keeps %d log(s) on %s offline, because it is %s", w.Logs, w.Path, what),
		fmt.Sprintf("Stop the broker and mount the right disk or, if that is lost, run `ringlog disk accept %s` on its host, then start it.", shellWord(w.Path)), []fix{
			lossless("", do(adminwire.ActionStop, broker), manual("mount the right disk at "+w.Path).On(broker), do(adminwire.ActionStart, broker)),
			lossy("that disk is lost", loss, run("disk", "accept", w.Path).On(broker), do(adminwire.ActionRestart, broker))}}
}

func duplicateLog(broker int32, copies []string) finding {
	which := copies[0] + ", which was not the last in use,"
	if len(copies) > 1 {
		which = "the outdated ones of " + strings.Join(copies, " and ")
	}
	return finding{"keeps log " + path.Base(copies[0]) + " offline, because it is on several disks",
		"Stop the broker, move " + which + " out of the logs directory, start it, and check what you moved with `ringlog dump`.", []fix{
			lossy("", "the records that only the moved copy has, unless you export them from it",
				do(adminwire.ActionStop, broker), manual("move "+which+" out of the logs directory").On(broker), do(adminwire.ActionStart, broker))}}
}
