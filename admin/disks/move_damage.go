package disks

import (
	"fmt"
	"slices"

	"ringlog/internal/adminwire"
)

// repairPatience is after how many request timeouts without progress a repair counts as failed.
const repairPatience = 4

// damagedReplica is a replica with corrupt or missing records, or one that was repaired.
type damagedReplica struct {
	adminwire.Damage
	move Move // its place
}

// damaged returns the damaged replicas that keep the goal from being reached. For a drain these are all of the broker's:
// an earlier run may have moved one.
func (g Goal) damaged(disks []Disk) (found []damagedReplica) {
	for _, disk := range disks {
		for _, d := range disk.Damage {
			move := Move{Topic: d.Topic, Partition: d.Partition, From: disk.Path, To: disk.Path}
			if at := slices.IndexFunc(disk.Replicas, func(r Replica) bool { return r.Topic == d.Topic && r.Partition == d.Partition }); at >= 0 {
				move.Bytes = disk.Replicas[at].Bytes
			}
			if g.From != "" || g.selects(move) {
				found = append(found, damagedReplica{d, move})
			}
		}
	}
	return found
}

// repairing returns the replicas that the broker is checking or copying again, with their present size.
func repairing(damaged []damagedReplica) map[string]int64 {
	sizes := make(map[string]int64)
	for _, d := range damaged {
		if d.Pending() {
			sizes[d.move.Name()] = d.move.Bytes
		}
	}
	return sizes
}

// withDamage names the damage in the outcome of the moves. Damage that is not repaired is a failure.
func withDamage(moves []Move, damaged []damagedReplica) []Move {
	for _, d := range damaged {
		at := slices.IndexFunc(moves, func(m Move) bool { return m.Name() == d.move.Name() })
		if at < 0 {
			at, moves = len(moves), append(moves, d.move)
		}
		switch m := &moves[at]; {
		case d.State == adminwire.DamageRepaired:
			m.Repaired = d.Offsets()
		case d.Pending():
			m.Error = fmt.Sprintf("%s are corrupt or missing, and the repair makes no progress; see ringlog cluster status", d.Offsets())
		default:
			m.Error = fmt.Sprintf("%s are corrupt or missing. %s", d.Offsets(), d.Remedy())
		}
	}
	return moves
}
