package console

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"ringlog/frontend/security"
	"ringlog/internal/base/httpguard"
	"ringlog/internal/base/logend"
	"ringlog/internal/base/pacing"
	"ringlog/internal/base/seek"
	"ringlog/meta"
)

const (
	exportsMax = 2
	exportTime = 15 * time.Minute
	// exportScanRecords are read at a time.
	exportScanRecords = 5000
	exportBufferBytes = 64 << 10
	// typeErrorsHeader counts the records on which the expression failed. It is a trailer once the body has begun.
	typeErrorsHeader = "Ringlog-Type-Errors"
	// deletedHeader counts the requested offsets that lie before the start of their log.
	deletedHeader = "Ringlog-Deleted-Offsets"
)

// exporter streams all matches of a search, one partition after another and oldest first.
type exporter struct {
	*Console
	request    *request
	topic      *meta.Topic
	selected   partitionRange
	query      scanRequest
	format     exportFormat
	response   attachment
	output     *bufio.Writer
	typeErrors int64
}

// attachment delays the header until the first bytes, so that an early failure still gets an error status.
type attachment struct {
	writer  http.ResponseWriter
	name    string
	started bool
}

func (a *attachment) Write(data []byte) (int, error) {
	if !a.started {
		a.started = true
		a.writer.Header().Set("Content-Type", "application/octet-stream")
		a.writer.Header().Set("Content-Disposition", fmt.Sprintf("attachment; filename=%q", a.name))
	}
	for sent := 0; ; {
		a.extendDeadline()
		n, err := a.writer.Write(data[sent:min(sent+exportBufferBytes, len(data))])
		if sent += n; err != nil || sent == len(data) {
			return sent, err
		}
	}
}

func (a *attachment) extendDeadline() {
	_ = http.NewResponseController(a.writer).SetWriteDeadline(time.Now().Add(changeTimeout)) // otherwise a write fails
}

func (c *Console) export(w http.ResponseWriter, raw *http.Request) {
	r, end, err := c.begin(w, raw)
	defer end()
	ctx, cancel := context.WithTimeoutCause(raw.Context(), exportTime, fmt.Errorf("an export may take %v; use ringlog consume", exportTime))
	defer cancel()
	finish := httpguard.BeginStream(w, raw)
	e := &exporter{Console: c, request: r, response: attachment{writer: w}}
	if err == nil {
		err = e.prepare()
	}
	if err == nil {
		err = e.run(ctx)
	}
	switch {
	case err == nil:
	case !e.response.started:
		c.rejectDownload(w, raw, err)
	default:
		// The last line gives the cause, and keeps produce from accepting the file as whole.
		fmt.Fprintf(e.output, "EXPORT INCOMPLETE: %s\n", strings.Map(plainRune, err.Error()))
		_ = cmp.Or(e.output.Flush(), http.NewResponseController(w).Flush()) // fails only if the client has left
		panic(http.ErrAbortHandler)
	}
	finish()
}

// plainRune keeps a message within one cell of a CSV file.
func plainRune(r rune) rune {
	if r < ' ' || strings.ContainsRune(`,;"`, r) {
		return ' '
	}
	return r
}

func (e *exporter) prepare() error {
	r := e.request
	topic, err := e.requireTopic(r, meta.OpRead)
	if err != nil {
		return err
	}
	list := recordList{Partitions: int32(len(topic.Partitions))}
	listed, badScan := list.parse(r)
	presenter, badSearch := e.newPresenter(r, 0, false)
	if err := cmp.Or(badScan, badSearch); err != nil {
		return err
	}
	presenter.decoder.Unbounded = true
	if listed.Backward {
		listed.From = seek.Position{Kind: seek.Beginning}
	}
	e.topic, e.selected, e.output, r.results.memory = topic.Topic, list.Selected, bufio.NewWriterSize(&e.response, exportBufferBytes), e.downloadMemory
	e.query = scanRequest{From: listed.From, Committed: listed.Committed, Search: presenter.terms.forLeaders(), WholeHeaders: true,
		Limit: exportScanRecords, KeyBytes: downloadBytesMax, ValueBytes: downloadBytesMax, Budget: scanBytesMax}
	kind := cmp.Or(r.text("as"), "jsonl")
	switch e.response.name = topic.Name + "." + kind; kind {
	case "jsonl":
		e.format = jsonLines(e.output, topic.Name)
	case "csv":
		e.format = csvRows(e.output, presenter)
	default:
		return invalid("as must be jsonl or csv")
	}
	return nil
}

func (e *exporter) run(ctx context.Context) error {
	defer e.exports.Add(-1)
	if e.exports.Add(1) > exportsMax {
		return &failure{http.StatusTooManyRequests, "too many exports are running on this broker; try again"}
	}
	ends, err := e.fixEnds()
	if err == nil {
		err = checkFrom(e.query.From, ends, e.selected)
	}
	if err != nil {
		return err
	}
	var deleted int64
	for _, r := range e.query.deleted(ends) {
		deleted += r.Start - r.From
	}
	if deleted > 0 {
		e.response.writer.Header().Set(deletedHeader, fmt.Sprint(deleted))
	}
	for _, end := range ends {
		if err := e.copyPartition(ctx, end.Partition, end.End); err != nil {
			return fmt.Errorf("exporting partition %d: %w", end.Partition, err)
		}
	}
	if name := typeErrorsHeader; e.typeErrors > 0 {
		if e.response.started {
			name = http.TrailerPrefix + name
		}
		e.response.writer.Header().Set(name, fmt.Sprint(e.typeErrors))
	}
	if _, err := e.response.Write(nil); err != nil { // an empty export is a file too
		return err
	}
	return e.output.Flush()
}

// fixEnds returns the high watermarks of the selected partitions.
func (e *exporter) fixEnds() ([]scanResult, error) {
	var query scanRequest
	for partition := e.selected.First; partition <= e.selected.Last; partition++ {
		query.Parts = append(query.Parts, scanPart{Partition: partition, At: unplaced})
	}
	ends, err := e.scan(e.request, e.topic, query)
	for _, end := range ends {
		if end.Error != "" {
			return nil, fmt.Errorf("exporting partition %d: %s", end.Partition, end.Error)
		}
	}
	return ends, err
}

// copyPartition waits for the open transactions below end.
func (e *exporter) copyPartition(ctx context.Context, partition int32, end int64) error {
	var wait logend.Wait
	for at, readable := int64(unplaced), int64(0); at < end; {
		e.response.extendDeadline()
		result, err := e.read(ctx, scanPart{Partition: partition, At: at, End: end})
		if quota, is := errors.AsType[security.QuotaError](err); is && ctx.Err() == nil {
			pacing.Sleep(ctx, min(quota.Pause+time.Millisecond, requestTimeout))
			continue
		} else if err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
		if at != unplaced && (result.Start > at || result.End < readable) || result.HighWatermark > 0 && result.HighWatermark < end {
			return conflict("records from offset %d on were removed during the export", at)
		}
		for i := 0; i < len(result.Records) && result.Records[i].Offset < end; i++ {
			if err := e.write(ctx, partition, &result.Records[i]); err != nil {
				return cmp.Or(context.Cause(ctx), err)
			}
		}
		e.typeErrors += result.TypeErrors
		e.request.results.release()
		at, readable = result.resumeAt(), min(result.End, end)
		if result.Next < end && result.Next >= readable {
			if err := e.awaitTransaction(ctx, &wait, partition, result); err != nil {
				return err
			}
		}
	}
	return nil
}

// awaitTransaction pauses for the transaction at which a scan has stopped, or fails with its name.
func (e *exporter) awaitTransaction(ctx context.Context, wait *logend.Wait, partition int32, stopped *scanResult) error {
	blocker := cmp.Or(stopped.Blocker, &logend.Blocker{Topic: e.topic.Name, Partition: partition, Offset: stopped.End}) // release 0.9.0 reports none
	blockers := []logend.Blocker{wait.Observe(*blocker, time.Now())}
	if deadline, _ := ctx.Deadline(); blockers[0].Err() == nil && time.Until(deadline) > requestTimeout {
		pacing.Sleep(ctx, logend.PollInterval)
		return nil
	}
	var cancel context.CancelFunc
	e.request.ctx, cancel = context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	e.identify(e.request, blockers)
	return conflict("%v", cmp.Or(blockers[0].Err(), fmt.Errorf("an export may take %v, and %v has not ended", exportTime, blockers[0])))
}

// read authorizes each scan anew, and finds the current leader.
func (e *exporter) read(ctx context.Context, part scanPart) (*scanResult, error) {
	r := e.request
	if err := r.CheckLogin(); err != nil {
		return nil, &failure{http.StatusUnauthorized, err.Error()}
	}
	var cancel context.CancelFunc
	r.ctx, cancel = context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	topic, err := e.requireTopic(r, meta.OpRead)
	if err != nil {
		return nil, err
	}
	if topic.ID != e.topic.ID {
		return nil, conflict("the topic was deleted during the export")
	}
	e.query.Parts = []scanPart{part}
	results, err := e.scan(r, topic.Topic, e.query)
	if err != nil {
		return nil, err
	}
	switch result := &results[0]; {
	case result.Error != "":
		return nil, errors.New(result.Error)
	case r.flag("partial"):
	case result.Unexamined > 0:
		return nil, conflict("a record could not be examined (%s); add partial=true to leave such records out", result.Reason)
	}
	return &results[0], nil
}

func (e *exporter) write(ctx context.Context, partition int32, r *scannedRecord) error {
	if r.Error != "" {
		return fmt.Errorf("offset %d is unreadable: %s", r.Offset, r.Error)
	}
	if r.Key.cut() || r.Value.cut() || len(r.Headers) < r.HeaderCount || slices.ContainsFunc(r.Headers, func(h [2]excerpt) bool { return h[0].cut() || h[1].cut() }) {
		return conflict("the record at offset %d is too large for the console; use ringlog consume", r.Offset)
	}
	e.format(ctx, partition, r)
	_, err := e.output.Write(nil) // returns an earlier error
	return cmp.Or(err, ctx.Err())
}
