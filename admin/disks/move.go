package disks

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/adminwire"
	"ringlog/internal/base/pacing"
)

const (
	// moveTries is how often a move is requested. The broker forgets it after a failure.
	moveTries = 3
	// movePoll is the least time between two looks at the broker.
	movePoll = 100 * time.Millisecond
)

// Drained follows the name of a directory in the report of a complete drain.
const Drained = " is drained and can be removed from log.dirs. If it holds metadata.db, also set metadata.log.dir to another directory,\n" +
	"and keep this disk mounted until the broker has restarted and moved the metadata. ringlog doctor says what that startup will do."

// Mover moves replicas between the disks of one broker.
type Mover struct {
	Broker kmsg.Requestor
	ID     int32
	// Timeout bounds each request.
	Timeout time.Duration
	// Unattended keeps Execute from requesting a move again, which would undo its cancellation by someone else.
	Unattended bool
}

// Progress is what remains to do.
type Progress struct {
	Replicas int
	Bytes    int64
}

func (m Mover) describe(ctx context.Context) ([]Disk, error) {
	ctx, cancel := context.WithTimeout(ctx, m.Timeout)
	defer cancel()
	return Describe(ctx, m.Broker, m.ID, true)
}

// Plan returns the moves that the goal needs, including those that are running. One that is impossible has an Error.
func (m Mover) Plan(ctx context.Context, goal Goal) ([]Move, error) {
	disks, err := m.describe(ctx)
	if err == nil {
		err = goal.check(disks)
	}
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(goal.plan(disks, nil), Move.cancels), nil
}

func (m Move) cancels() bool { return m.From == m.To }

// Execute requests moves until the goal is reached, or only replicas are left that cannot be moved. It returns the
// moves that it saw, and those that failed have an Error. A drain fails if the disk keeps data that no replica lists.
// It waits for the repair of replicas with corrupt records, and counts those without a repair as failed.
func (m Mover) Execute(ctx context.Context, goal Goal, progress func(Progress)) ([]Move, error) {
	seen, tried := make(map[string]Move), make(map[string][]string)
	lastBusy, lastRepair, repairs := time.Now(), time.Now(), map[string]int64{}
	for {
		var source *Disk
		began := time.Now()
		disks, err := m.describe(ctx)
		if err == nil && goal.From != "" {
			source, err = find(disks, goal.From) // an offline disk looks empty
		}
		if err != nil {
			return nil, err
		}
		var left Progress
		var requests []Move
		damaged := goal.damaged(disks)
		if now := repairing(damaged); !maps.Equal(now, repairs) {
			repairs, lastRepair = now, time.Now()
		}
		if time.Since(lastRepair) < repairPatience*m.Timeout {
			left.Replicas = len(repairs)
		}
		for _, move := range goal.plan(disks, tried) {
			name := move.Name()
			if _, waits := repairs[name]; waits { // its replacement may need no move
				continue
			}
			if failed := seen[name].Error; failed != "" && !move.running {
				continue
			}
			if !move.running && move.Error == "" {
				if earlier, known := seen[name]; known && m.Unattended {
					move.To, move.Error = earlier.To, "the move was canceled, or the broker gave it up and logged the reason"
				} else if len(tried[name]) == moveTries {
					move.To, move.Error = seen[name].To, "the broker gave the move up; its log has the reason"
				} else {
					tried[name], requests = append(tried[name], move.To), append(requests, move)
				}
			}
			if seen[name] = move; move.Error == "" {
				left.Replicas, left.Bytes = left.Replicas+1, left.Bytes+move.Bytes-move.copied
			}
		}
		if left.Replicas > 0 {
			lastBusy = time.Now()
			progress(left)
		} else if moves := withDamage(outcome(seen, disks), damaged); source == nil || source.held == 0 || slices.ContainsFunc(moves, func(m Move) bool { return m.Error != "" }) {
			return moves, nil
		} else if time.Since(lastBusy) > m.Timeout { // logs that are being created or deleted have had their time
			return nil, fmt.Errorf("%s is not drained: it still has data of %d log(s), such as %s, that cannot be moved now. "+
				"They are being created or deleted, exist twice, belong to no topic, are salvage, or are left from an interrupted move; see ringlog cluster status and the broker's log", source.Path, source.held, source.firstHeld)
		}
		if err := m.request(ctx, requests); err != nil {
			return nil, err
		}
		for _, move := range requests {
			seen[move.Name()] = move
		}
		if err := pacing.Sleep(ctx, max(movePoll, 4*time.Since(began))); err != nil {
			return nil, err
		}
	}
}

// outcome lists the moves in order of their names. A replica that is no longer listed has been deleted or reassigned,
// or its disk has failed.
func outcome(seen map[string]Move, disks []Disk) []Move {
	listed := make(map[string]bool)
	for _, m := range placements(disks) {
		listed[m.Name()] = true
	}
	moves := []Move{}
	for _, name := range slices.Sorted(maps.Keys(seen)) {
		move := seen[name]
		if !listed[name] {
			_, from := find(disks, move.From)
			_, to := find(disks, cmp.Or(move.To, move.From))
			err := cmp.Or(from, to)
			if err == nil {
				continue
			}
			move.Error = err.Error()
		}
		if !move.cancels() || move.Error != "" {
			moves = append(moves, move)
		}
	}
	return moves
}

// Cancel ends the moves of the replicas that the goal selects, and returns those that were running. It also reaches the
// moves that wait for an offline target, which no disk lists.
func (m Mover) Cancel(ctx context.Context, goal Goal) ([]Move, error) {
	disks, err := m.describe(ctx)
	if err != nil {
		return nil, err
	}
	if offline := slices.IndexFunc(disks, func(d Disk) bool { return d.State == adminwire.DiskOffline }); offline >= 0 && goal.From == "" {
		if err := (Goal{Topic: goal.Topic, Partitions: goal.Partitions}).check(disks); err != nil {
			return nil, fmt.Errorf("%w; a move from %s can be canceled when that disk is back", err, disks[offline].Path)
		}
	}
	selected := slices.DeleteFunc(placements(disks), func(move Move) bool { return !goal.selects(move) })
	back := slices.Clone(selected)
	for i := range back {
		back[i].To = back[i].From
	}
	if err := m.request(ctx, back); err != nil {
		return nil, err
	}
	for i := range selected {
		selected[i].Error = back[i].Error
	}
	return slices.DeleteFunc(selected, func(move Move) bool { return !move.running }), nil
}

// request sends AlterReplicaLogDirs and sets the Error of each move that the broker rejects.
func (m Mover) request(ctx context.Context, moves []Move) error {
	if len(moves) == 0 {
		return nil
	}
	request, byName := kmsg.NewPtrAlterReplicaLogDirsRequest(), make(map[string]*Move)
	for i := range moves {
		move := &moves[i]
		byName[move.Name()] = move
		at := slices.IndexFunc(request.Dirs, func(d kmsg.AlterReplicaLogDirsRequestDir) bool { return d.Dir == move.To })
		if at < 0 {
			at, request.Dirs = len(request.Dirs), append(request.Dirs, kmsg.AlterReplicaLogDirsRequestDir{Dir: move.To})
		}
		request.Dirs[at].Topics = append(request.Dirs[at].Topics, kmsg.AlterReplicaLogDirsRequestDirTopic{Topic: move.Topic, Partitions: []int32{move.Partition}})
	}
	ctx, cancel := context.WithTimeout(ctx, m.Timeout)
	defer cancel()
	response, err := request.RequestWith(ctx, m.Broker)
	if err != nil {
		return fmt.Errorf("requesting moves from broker %d: %w", m.ID, err)
	}
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			move := byName[Move{Topic: topic.Topic, Partition: p.Partition}.Name()]
			switch err := kerr.TypedErrorForCode(p.ErrorCode); {
			case err == nil || move == nil:
			case err == kerr.ClusterAuthorizationFailed:
				return fmt.Errorf("requesting moves from broker %d: %w", m.ID, err)
			case err == kerr.InvalidReplicaAssignment:
				move.Error = "the target disk is cordoned"
			case err == kerr.KafkaStorageError:
				move.Error = "the log is offline, or a disk is offline or full"
			default:
				move.Error = err.Error()
			}
		}
	}
	return nil
}
