package redrive

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"ringlog/group/queuetag"
)

// The command and the console stop if the dead-letter topic ends before the position, or has another letter just before
// it. They repeat the check after every fetch. If that letter was removed, or the position comes from release 6d14751
// or another tool, they stop if the last letter before the position is newer than it, by the brokers' clocks.

// Position is a commit of [PositionGroup].
type Position struct {
	Next int64
	// Last, the commit's metadata, identifies the record before Next. Other tools write none, or keep an outdated one.
	Last string
	// CommitMillis is the coordinator's time of the commit, or 0 if it does not say.
	CommitMillis int64
}

// PositionGroup names the consumer group that holds a queue's position in its dead-letter topic.
func PositionGroup(queue string) string { return queue + queuetag.PositionSuffix }

// after returns the position after l. Last is stored, so its form must not change.
func (l Letter) after() Position {
	return Position{Next: l.Offset + 1, Last: fmt.Sprintf("%d:%d:%d:%d:%x", l.Offset+1, l.Millis, l.Source.Partition, l.Source.Offset, l.Source.Checksum)}
}

// newest returns the latest time of a letter that p can have passed, and whether Last applies to Next.
func (p Position) newest() (millis int64, identified bool) {
	rest, identified := strings.CutPrefix(p.Last, fmt.Sprint(p.Next, ":"))
	if !identified {
		return p.CommitMillis, false
	}
	field, _, _ := strings.Cut(rest, ":")
	millis, _ = strconv.ParseInt(field, 10, 64)
	return millis, true
}

// verify reports whether the letters before p were written after it, which means that the log has lost its end and has
// grown again. It also returns p with the identity that the log has there now.
func (r *run) verify(ctx context.Context, p Position) (found Position, lost bool, err error) {
	if found, err = r.positionAt(ctx, p.Next); err != nil || p.Next > r.log.Until {
		return found, err == nil, err
	}
	newest, identified := p.newest()
	if identified && found.Last != "" {
		return found, found.Last != p.Last, nil
	}
	if newest == 0 {
		return found, false, nil
	}
	millis, err := r.lastLetterMillis(ctx, p.Next)
	return found, millis > newest, err
}

// positionAt leaves Last empty if the log has no record just before next.
func (r *run) positionAt(ctx context.Context, next int64) (Position, error) {
	if next <= r.log.From || next > r.log.Until {
		return Position{Next: next}, nil
	}
	letters, _, err := r.readSome(ctx, next-1)
	if len(letters) > 0 && letters[0].Offset == next-1 {
		return letters[0].after(), nil
	}
	return Position{Next: next}, err
}

// lastLetterMillis returns the time of the last dead letter before until, or 0. Other records have their producer's time.
func (r *run) lastLetterMillis(ctx context.Context, until int64) (millis int64, err error) {
	for span := int64(1); millis == 0 && until > r.log.From; span = min(span*16, until) {
		first := max(until-span, r.log.From)
		for next := first; next < until; {
			var letters []Letter
			if letters, next, err = r.readSome(ctx, next); err != nil {
				return 0, err
			}
			for _, l := range letters {
				if l.Offset < until && l.Source.Group != "" {
					millis = l.Millis
				}
			}
		}
		until = first
	}
	return millis, nil
}

// readSome is Cluster.Read that fails unless it gets past from.
func (r *run) readSome(ctx context.Context, from int64) (letters []Letter, next int64, err error) {
	if letters, next, err = r.cluster.Read(ctx, r.partition, from); err == nil && next <= from {
		err = fmt.Errorf("offset %d cannot be read yet", from)
	}
	return letters, next, err
}
