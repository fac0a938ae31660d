package main

// A reply starts with the number of its entries, and offsets do not give that number, because transactions and
// compaction leave gaps. So a range is read twice, to count and to send. A reply of any size then needs only one page.

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/redcon"

	"ringlog/extension"
)

// pollTime is how often a blocked XREAD checks for a stream or an id that does not exist yet.
const pollTime = 100 * time.Millisecond

func appendID(reply []byte, offset int64) []byte {
	return redcon.AppendBulkString(reply, strconv.FormatInt(offset+1, 10)+"-0")
}

// locate returns the offsets of the first entry at or after an id, and of the first one after it.
// sequence stands for the part after the hyphen if the id has none.
func locate(id string, sequence uint64) (from, after int64, err error) {
	major, minor, hasMinor := strings.Cut(id, "-")
	number, err := strconv.ParseUint(major, 10, 64)
	if err == nil && hasMinor {
		sequence, err = strconv.ParseUint(minor, 10, 64)
	}
	if err != nil {
		return 0, 0, errors.New("invalid stream ID")
	}
	after = int64(min(number, math.MaxInt64))
	if sequence > 0 {
		return after, after, nil
	}
	return after - 1, after, nil
}

// bound returns the offset at which a range starts, or before which it ends. An id after "(" is not part of the range.
func bound(id string, isEnd bool) (int64, error) {
	switch id {
	case "-":
		return 0, nil
	case "+":
		return math.MaxInt64, nil
	}
	id, excluded := strings.CutPrefix(id, "(")
	var sequence uint64
	if isEnd {
		sequence = math.MaxUint64
	}
	from, after, err := locate(id, sequence)
	if isEnd == excluded {
		return from, err
	}
	return after, err
}

// ends treats a missing stream as empty, as Redis does.
func ends(ctx context.Context, session extension.Session, stream string) (start, end int64, err error) {
	start, end, err = session.Offsets(ctx, stream, 0)
	if errors.Is(err, extension.ErrNotFound) {
		return 0, 0, nil
	}
	return start, end, err
}

// readable is Offsets for a client that follows a stream, and so need not wait for open transactions.
func readable(ctx context.Context, session extension.Session, stream string) (start, end int64, err error) {
	if start, err = session.OffsetAt(ctx, stream, 0, time.UnixMilli(0)); err != nil {
		return 0, 0, err
	}
	end, err = session.OffsetAt(ctx, stream, 0, time.UnixMilli(math.MaxInt64))
	return start, end, err
}

// span is the first count entries of a stream, from one offset to before another.
type span struct {
	stream   string
	from, to int64
	count    int
}

// scan writes the entries to out, unless it is nil, and returns how many exist.
func (s span) scan(ctx context.Context, session extension.Session, out *bufio.Writer) (found int, err error) {
	for s.from < s.to && found < s.count && err == nil {
		request := extension.ReadRequest{Topic: s.stream, Offset: s.from, Wait: extension.NoWait, RecordsMax: int(min(int64(s.count-found), s.to-s.from))}
		err = session.Read(ctx, request, func(page extension.Page) error {
			if page.Next == s.from {
				return errors.New("the stream ends earlier than it did: try again")
			}
			s.from = page.Next
			for _, r := range page.Records {
				if r.Offset >= s.to {
					break
				}
				found++
				if out != nil {
					out.Write(appendEntry(out.AvailableBuffer(), r))
				}
			}
			return nil
		})
		if failure, ok := errors.AsType[*extension.Error](err); ok && failure.Code == extension.ErrThrottled {
			err = nil
			select {
			case <-time.After(failure.RetryAfter):
			case <-ctx.Done():
				err = ctx.Err()
			}
		}
	}
	return found, err
}

// send writes an array of counted entries. If it cannot complete the array, it closes the connection.
func (s span) send(ctx context.Context, client *extension.Client, out *bufio.Writer) {
	out.Write(redcon.AppendArray(nil, s.count))
	if sent, err := s.scan(ctx, client, out); sent < s.count {
		client.Close(cmp.Or(err, errors.New("entries were deleted while they were being sent")))
	}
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

func xrange(ctx context.Context, client *extension.Client, args [][]byte, out *bufio.Writer) error {
	from, fromErr := bound(string(args[1]), false)
	to, toErr := bound(string(args[2]), true)
	err := cmp.Or(fromErr, toErr)
	if err != nil {
		return err
	}
	limit := math.MaxInt
	if len(args) == 5 {
		if limit, err = strconv.Atoi(string(args[4])); err != nil || !is(args[3], "COUNT") {
			return errSyntax
		}
	}
	start, end, err := ends(ctx, client, string(args[0]))
	if err != nil {
		return err
	}
	s := span{string(args[0]), max(from, start), min(to, end), limit}
	if s.count, err = s.scan(ctx, client, nil); err != nil {
		return err
	}
	s.send(ctx, client, out)
	return nil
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
	for ; len(args) > 2 && !is(args[0], "STREAMS"); args = args[2:] {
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
			if _, c.Offset, err = readable(ctx, session, c.Topic); errors.Is(err, extension.ErrNotFound) {
				err = nil
			}
		} else {
			_, c.Offset, err = locate(id, 0)
		}
		o.cursors = append(o.cursors, c)
	}
	return o, err
}

func (c *connection) xread(ctx context.Context, args [][]byte, out *bufio.Writer) error {
	o, err := parseRead(ctx, c, args)
	if err != nil {
		return err
	}
	for deadline := time.Now().Add(o.wait); ; {
		var ready []span
		var waiting []extension.Cursor
		for _, cursor := range o.cursors {
			start, end, err := readable(ctx, c, cursor.Topic)
			if errors.Is(err, extension.ErrNotFound) || err == nil && cursor.Offset > end {
				continue
			} else if err != nil {
				return err
			}
			cursor.Offset = max(cursor.Offset, start)
			waiting = append(waiting, cursor)
			s := span{cursor.Topic, cursor.Offset, end, o.limit}
			if s.count, err = s.scan(ctx, c, nil); err != nil {
				return err
			} else if s.count > 0 {
				ready = append(ready, s)
			}
		}
		if len(ready) > 0 {
			c.sendStreams(ctx, ready, out)
			return nil
		}
		wait := time.Until(deadline)
		if wait <= 0 {
			c.sendStreams(ctx, nil, out)
			return nil
		}
		if len(waiting) < len(o.cursors) {
			wait = min(wait, pollTime)
		}
		if err := await(ctx, c, wait, waiting); err != nil {
			return err
		}
	}
}

// sendStreams writes the reply to XREAD. It is a map in version 3 of the protocol, and an array of pairs in version 2.
func (c *connection) sendStreams(ctx context.Context, ready []span, out *bufio.Writer) {
	switch {
	case c.resp3 && len(ready) == 0:
		out.WriteString("_\r\n")
	case c.resp3:
		out.Write(appendMap(nil, len(ready)))
	case len(ready) == 0:
		out.Write(redcon.AppendArray(nil, -1))
	default:
		out.Write(redcon.AppendArray(nil, len(ready)))
	}
	for _, s := range ready {
		if !c.resp3 {
			out.Write(redcon.AppendArray(nil, 2))
		}
		out.Write(redcon.AppendBulkString(nil, s.stream))
		s.send(ctx, c.Client, out)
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
