package engine

import (
	"slices"

	"ringlog/engine/segment"
)

// After a switch has failed, nobody knows which names its two devices have stored, and the engine keeps guesses. Each disk
// replaces its own when it is reopened. The source goes first, because the poisoned log is open there:
//
//	source has LOGID    the log stays, and the copy is removed once it has opened
//	otherwise           the log is offline until the target is reopened, which promotes the copy as a startup does

func (x leftover) isGuessedSource() bool { return x.guessed && x.name.State == segment.MoveRetired }

// awaitingReopening returns a leftover on v for each log whose move can be decided by reopening v now.
func (q *mover) awaitingReopening(v *volume) (found []leftover) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, all := range q.unresolved {
		i := slices.IndexFunc(all, func(x leftover) bool { return x.volume == v && !x.beside })
		if i < 0 {
			continue
		}
		x := all[i]
		committed := func(y leftover) bool {
			return y.name == x.name.In(segment.MoveRetired) && !y.guessed && !y.beside && y.volume.err() == nil
		}
		if x.isGuessedSource() || x.name.State == segment.MoveFuture && slices.ContainsFunc(all, committed) {
			found = append(found, x)
		}
	}
	return found
}

// replaceGuesses takes what b has found on the source of a failed switch. Until then it hides the log from every
// other disk: the open log would be taken for its directory, and both halves be removed as leftovers.
func (e *Engine) replaceGuesses(b *boot) {
	q := &e.mover
	q.mu.Lock()
	defer q.mu.Unlock()
	for id, all := range q.unresolved {
		source := slices.IndexFunc(all, leftover.isGuessedSource)
		if source < 0 {
			continue
		}
		copied := all[source+1] // see dirMove.commit
		switch {
		case all[source].volume != b.volume:
			b.logs = slices.DeleteFunc(slices.Clone(b.logs), func(other LogID) bool { return other == id })
			b.moves = slices.DeleteFunc(b.moves, func(name segment.MoveName) bool { return name.LogID == id })
		case slices.Contains(b.logs, id):
			copied.guessed, copied.beside = false, true
			q.unresolved[id] = append(slices.DeleteFunc(all, func(x leftover) bool { return x.guessed }), copied)
		default:
			q.unresolved[id] = slices.Delete(all, source, source+1)
			e.assigned.put(id, copied.volume)
		}
	}
}
