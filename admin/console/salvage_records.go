package console

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/recordline"
	"ringlog/admin/salvageadmin"
	"ringlog/broker/admission"
	"ringlog/internal/adminwire"
	"ringlog/internal/base/httpguard"
	"ringlog/meta"
)

const (
	salvageRecordsShown = 50
	salvageBytesShown   = 400
	salvageExportMax    = 15 * time.Minute
)

var salvageLimits = salvageadmin.Limits{RecordBytes: 2 << 20, BatchBytes: downloadBytesMax, IndexBytes: downloadBytesMax}

var errSalvageShown = errors.New("the page is full")

// readSalvage visits the records of entries. It holds the memory of one download meanwhile.
func (c *Console) readSalvage(ctx context.Context, r *request, entries []salvageadmin.Entry, visit func(salvageadmin.Entry, salvageadmin.Record) error) error {
	var holding admission.Holding
	if c.downloadMemory.Take(r.ctx, &holding, downloadBytesMax) != nil {
		return errResultMemory
	}
	defer c.downloadMemory.Give(&holding)
	return c.withClient(ctx, c.operator(r), func(ctx context.Context, client *kgo.Client) error {
		return errors.Join(salvageadmin.Export(ctx, client, entries, salvageLimits, func(int64) {}, visit)...)
	})
}

type salvagedRecord struct {
	Offset int64  `json:"offset"`
	Time   string `json:"time"`
	Key    shown  `json:"key"`
	Value  shown  `json:"value"`
	Note   string `json:"note,omitempty"`
}

type salvageEntryPage struct {
	Entry   salvageadmin.Entry `json:"entry"`
	Records []salvagedRecord   `json:"records"`
	// Next is the parameter from of the next page, if there is one.
	Next int64 `json:"next,omitempty"`
	// Error says why records are missing.
	Error string `json:"error,omitempty"`
}

func showSalvaged(data []byte) shown {
	e := excerpt{Data: data, Size: len(data)}
	if data == nil {
		e.Size = -1
	}
	return show(e, "", salvageBytesShown, false)
}

func (c *Console) salvageEntry(r *request) (*salvageEntryPage, error) {
	if r.text("id") == "" {
		return nil, invalid("id is required")
	}
	selection, err := c.readableSalvage(r, meta.OpRead)
	if err != nil {
		return nil, err
	}
	rest := selection.Entries[0]
	page := &salvageEntryPage{Entry: rest, Records: []salvagedRecord{}}
	if rest.From, err = r.integer("from", rest.From, rest.From, rest.To); err != nil {
		return nil, err
	}
	err = c.readSalvage(r.ctx, r, []salvageadmin.Entry{rest}, func(e salvageadmin.Entry, next salvageadmin.Record) error {
		if len(page.Records) == salvageRecordsShown {
			page.Next = next.Offset
			return errSalvageShown
		}
		page.Records = append(page.Records, salvagedRecord{next.Offset, recordline.TimeText(next.Timestamp), showSalvaged(next.Key), showSalvaged(next.Value), printable(next.Line(e).Says)})
		return nil
	})
	if err != nil && len(page.Records) == 0 {
		return nil, err
	} else if err != nil && page.Next == 0 {
		page.Error = sentence(err)
	}
	return page, nil
}

// salvageDownload sends the headers of an attachment with its first bytes.
type salvageDownload struct {
	w       http.ResponseWriter
	topic   string
	started bool
}

func (d *salvageDownload) Write(p []byte) (int, error) {
	if !d.started {
		d.started = true
		d.w.Header().Set("Content-Type", "application/x-ndjson")
		d.w.Header().Set("Content-Disposition", fmt.Sprintf("attachment; filename=%q", d.topic+"-salvage.jsonl"))
	}
	return d.w.Write(p)
}

// exportSalvage sends the lines of `ringlog salvage export`. An export that lacks records never ends like a complete one.
func (c *Console) exportSalvage(w http.ResponseWriter, raw *http.Request) {
	r, end, err := c.begin(w, raw)
	defer end()
	var selection *salvageSelection
	if err == nil {
		selection, err = c.readableSalvage(r, meta.OpRead)
	}
	if err != nil {
		c.rejectDownload(w, raw, err)
		return
	}
	finish := httpguard.BeginStream(w, raw)
	ctx, cancel := context.WithTimeout(raw.Context(), salvageExportMax)
	defer cancel()
	download, control := &salvageDownload{w: w, topic: selection.topic}, http.NewResponseController(w)
	output := bufio.NewWriterSize(download, 64<<10)
	encoder := json.NewEncoder(output)
	encoder.SetEscapeHTML(false)
	extend := func() error { return control.SetWriteDeadline(time.Now().Add(requestTimeout)) }
	err = c.readSalvage(ctx, r, selection.Entries, func(e salvageadmin.Entry, next salvageadmin.Record) error {
		if next.Outcome == adminwire.SalvageAborted && !r.flag("include-aborted") {
			return nil
		}
		return errors.Join(extend(), encoder.Encode(next.Line(e)))
	})
	switch err = cmp.Or(err, extend()); {
	case err == nil:
		_, _ = download.Write(nil) // an empty export needs the headers too
		_ = output.Flush()         // fails only if the client has left
	case download.started:
		// A proxy that speaks HTTP/1.0 takes the abort for the end, so the last line is not JSON either.
		fmt.Fprintf(output, "INCOMPLETE EXPORT: %q\n", err)
		_, _ = output.Flush(), control.Flush()
		panic(http.ErrAbortHandler)
	default:
		c.rejectDownload(w, raw, fmt.Errorf("%w; ringlog salvage export prints the records that can be read", err))
	}
	finish()
}
