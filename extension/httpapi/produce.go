package httpapi

import (
	"math"
	"strings"

	"ringlog/extension"
)

const (
	jsonType   = "application/json"
	ndjsonType = "application/x-ndjson"
	formType   = "application/x-www-form-urlencoded"
	rawType    = "application/octet-stream"
	// withCharset follows the type of a text response. Without it, some clients assume ISO 8859-1.
	withCharset = "; charset=utf-8"
)

type format int

const (
	formatJSON format = iota + 1
	formatNDJSON
	formatRaw
)

var formats = map[string]format{
	jsonType: formatJSON, "": formatJSON, formType: formatJSON, // the default of curl -d
	ndjsonType: formatNDJSON, "application/ndjson": formatNDJSON, "application/jsonl": formatNDJSON,
	rawType: formatRaw, // not text/plain, which browsers put on any string, JSON included
}

// formatOf returns 0 for an unknown media type.
func formatOf(mediaType string) format { return formats[essence(mediaType)] }

// essence returns a media type without its parameters.
func essence(mediaType string) string {
	mediaType, _, _ = strings.Cut(mediaType, ";")
	return strings.ToLower(strings.TrimSpace(mediaType))
}

type position struct {
	Partition int32 `json:"partition"`
	Offset    int64 `json:"offset"`
}

type offsetsBody struct {
	Offsets []position `json:"offsets"`
}

func positionsOf(positions []extension.Position) []position {
	converted := make([]position, len(positions))
	for i, p := range positions {
		converted[i] = position(p)
	}
	return converted
}

// partition returns AnyPartition if the path has none.
func (x *exchange) partition() (int32, error) {
	text := x.r.PathValue("partition")
	if text == "" {
		return extension.AnyPartition, nil
	}
	n, err := number("partition", text, 0, math.MaxInt32)
	return int32(n), err
}

func (x *exchange) produce() error {
	partition, err := x.partition()
	contentType := x.r.Header.Get("Content-Type")
	format := formatOf(contentType)
	switch {
	case err != nil:
		return err
	case format == 0:
		return fail(codeMediaType, "Content-Type %.64q is not supported; use %s, %s or %s", contentType, jsonType, ndjsonType, rawType)
	case format != formatRaw && x.query.Has("key"):
		return invalid("the key parameter applies only to a body of type %s", rawType)
	}
	err = x.withBody(func(body []byte) (err error) {
		records := []extension.Record{{Value: body}}
		if format != formatRaw {
			if records, err = parseRecords(body, format == formatNDJSON, destination{x.r.PathValue("topic"), partition}); err != nil {
				return err
			}
			defer recordSlices.Recycle(records)
		} else if x.query.Has("key") {
			records[0].Key = append([]byte{}, x.query.Get("key")...)
		}
		x.stored, err = x.session.Append(x.ctx, x.r.PathValue("topic"), partition, records...)
		return err
	})
	if err != nil {
		return err
	}
	return x.respondOffsets(x.stored)
}

// respondOffsets sends an offsetsBody. With small records, encoding/json would take a tenth of a produce request's time.
func (x *exchange) respondOffsets(positions []extension.Position) error {
	x.w.Header().Set("Content-Type", jsonType+withCharset)
	e := encoder{write: x.write}
	e.makeRoom(0)
	e.raw(`{"offsets":[`)
	opening := `{"partition":`
	for _, p := range positions {
		e.makeRoom(0)
		e.number(opening, int64(p.Partition))
		e.number(`,"offset":`, p.Offset)
		e.raw("}")
		opening = `,{"partition":`
	}
	e.raw("]}\n")
	return e.flush()
}
