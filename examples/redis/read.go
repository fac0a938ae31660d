package main

import (
	"context"
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/redcon"

	"ringlog/extension"
)

const (
	replyBytesMax = 16 << 20
	// pollTime is how often a blocked XREAD checks for a stream or an id that does not exist yet.
	pollTime = 100 * time.Millisecond
)

var errTooLarge = errors.New("the reply exceeds 16 MiB: use COUNT")

func appendID(reply []byte, offset int64) []byte {
	return redcon.AppendBulkString(reply, strconv.FormatInt(offset+1, 10)+"-0")
}

// locate returns the offsets of the first entry at or after an id, and of the first one after it.
func locate(id string) (from, after int64, err error) {
	if id == "-" {
		return 0, 0, nil
	} else if id == "+" {
		return math.MaxInt64, math.MaxInt64, nil
	}
	major, minor, hasMinor := strings.Cut(id, "-")
	number, err := strconv.ParseUint(major, 10, 63)
	var sequence uint64
	if err == nil && hasMinor {
		sequence, err = strconv.ParseUint(minor, 10, 64)
	}
	if err != nil {
		return 0, 0, errors.New("invalid stream ID")
	}
	if sequence > 0 {
		return int64(number), int64(number), nil
	}
	return int64(number) - 1, int64(number), nil
}

// ends treats a missing stream as empty, as Redis does.
func ends(ctx context.Context, session extension.Session, stream string) (start, end int64, err error) {
	start, end, err = session.Offsets(ctx, stream, 0)
	if errors.Is(err, extension.ErrNotFound) {
		return 0, 0, nil
	}
	return start, end, err
}

// entries appends to reply an array of up to limit entries, from one offset to before another.
func entries(ctx context.Context, session extension.Session, reply []byte, stream string, from, to int64, limit int) (_ []byte, count int, err error) {
	var items []byte
	for from < to && count < limit && err == nil {
		err = session.Read(ctx, extension.ReadRequest{Topic: stream, Offset: from, RecordsMax: int(min(int64(limit-count), to-from))}, func(page extension.Page) error {
			for _, r := range page.Records {
				if r.Offset < to {
					items = appendEntry(items, r)
					count++
				}
			}
			if len(reply)+len(items) > replyBytesMax {
				return errTooLarge
			}
			if page.Next == from { // a new leader may know fewer records to be committed
				to = from
			}
			from = page.Next
			return nil
		})
	}
	return append(redcon.AppendArray(reply, count), items...), count, err
}

func appendEntry(reply []byte, r extension.Record) []byte {
	var fields [][]byte
	if r.Key != nil {
		fields = append(fields, []byte("key"), r.Key)
	}
	for _, h := range r.Headers {
		fields = append(fields, h.Key, h.Value)
	}
	if r.Value != nil {
		fields = append(fields, []byte("value"), r.Value)
	}
	reply = appendID(redcon.AppendArray(reply, 2), r.Offset)
	reply = redcon.AppendArray(reply, len(fields))
	for _, field := range fields {
		reply = redcon.AppendBulk(reply, field)
	}
	return reply
}

func xrange(ctx context.Context, session extension.Session, args [][]byte) ([]byte, error) {
	first, skipsFirst := strings.CutPrefix(string(args[1]), "(")
	from, afterFirst, err := locate(first)
	if err != nil {
		return nil, err
	}
	last, skipsLast := strings.CutPrefix(string(args[2]), "(")
	atLast, to, err := locate(last)
	if err != nil {
		return nil, err
	}
	if skipsFirst {
		from = afterFirst
	}
	if skipsLast {
		to = atLast
	}
	limit := math.MaxInt
	if len(args) == 5 {
		if limit, err = strconv.Atoi(string(args[4])); err != nil || !strings.EqualFold(string(args[3]), "COUNT") {
			return nil, errSyntax
		}
	}
	start, end, err := ends(ctx, session, string(args[0]))
	if err != nil {
		return nil, err
	}
	reply, _, err := entries(ctx, session, nil, string(args[0]), max(from, start), min(to, end), limit)
	return reply, err
}

// readOptions are the arguments of XREAD.
type readOptions struct {
	limit   int
	wait    time.Duration
	cursors []extension.Cursor
}

func parseRead(ctx context.Context, session extension.Session, args [][]byte) (o readOptions, err error) {
	const forever = 100 * 365 * 24 * time.Hour
	o.limit = math.MaxInt
	for ; len(args) > 2 && !strings.EqualFold(string(args[0]), "STREAMS"); args = args[2:] {
		n, err := strconv.ParseUint(string(args[1]), 10, 40)
		switch option := strings.ToUpper(string(args[0])); {
		case err != nil || option != "COUNT" && option != "BLOCK":
			return o, errSyntax
		case option == "BLOCK" && n == 0:
			o.wait = forever
		case option == "BLOCK":
			o.wait = time.Duration(n) * time.Millisecond
		case n > 0:
			o.limit = int(n)
		}
	}
	if len(args) < 3 || len(args)%2 == 0 {
		return o, errSyntax
	}
	streams := len(args) / 2
	for i := 1; i <= streams && err == nil; i++ {
		c := extension.Cursor{Topic: string(args[i])}
		if id := string(args[streams+i]); id == "$" {
			_, c.Offset, err = ends(ctx, session, c.Topic)
		} else {
			_, c.Offset, err = locate(id)
		}
		o.cursors = append(o.cursors, c)
	}
	return o, err
}

func xread(ctx context.Context, session extension.Session, args [][]byte) ([]byte, error) {
	o, err := parseRead(ctx, session, args)
	if err != nil {
		return nil, err
	}
	for deadline := time.Now().Add(o.wait); ; {
		var streams []byte
		var found int
		var waiting []extension.Cursor
		for _, c := range o.cursors {
			start, end, err := session.Offsets(ctx, c.Topic, 0)
			if errors.Is(err, extension.ErrNotFound) || err == nil && c.Offset > end {
				continue
			} else if err != nil {
				return nil, err
			}
			c.Offset = max(c.Offset, start)
			waiting = append(waiting, c)
			more := redcon.AppendBulkString(redcon.AppendArray(streams, 2), c.Topic)
			more, count, err := entries(ctx, session, more, c.Topic, c.Offset, end, o.limit)
			if err != nil {
				return nil, err
			} else if count > 0 {
				streams, found = more, found+1
			}
		}
		if found > 0 {
			return append(redcon.AppendArray(nil, found), streams...), nil
		}
		wait := time.Until(deadline)
		if wait <= 0 {
			return redcon.AppendArray(nil, -1), nil
		}
		if len(waiting) < len(o.cursors) {
			wait = min(wait, pollTime)
		}
		if err := await(ctx, session, wait, waiting); err != nil {
			return nil, err
		}
	}
}

func await(ctx context.Context, session extension.Session, wait time.Duration, cursors []extension.Cursor) error {
	if len(cursors) > 0 {
		_, err := session.Await(ctx, wait, cursors...)
		return err
	}
	select {
	case <-time.After(wait):
		return nil
	case <-session.InputEnded():
		return errors.New("the client has finished sending")
	}
}
