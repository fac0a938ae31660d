package httpapi

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"io"
	"net/http"
	"strings"

	"ringlog/extension"
	"ringlog/record/recordjson"
)

// controlBytesMax bounds the bodies that encoding/json decodes.
const controlBytesMax = 1 << 20

func strictDecoder(text []byte) *json.Decoder {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	return decoder
}

// decodeBody reads a JSON body strictly.
func decodeBody[T any](x *exchange) (value T, err error) {
	err = x.withBody(func(body []byte) error {
		if len(body) > controlBytesMax {
			return fail(extension.ErrTooLarge, "the body is larger than %d bytes", controlBytesMax)
		}
		body, err := withoutBOM(body)
		if err != nil {
			return err
		}
		decoder := strictDecoder(body)
		err = decoder.Decode(&value)
		if failure, ok := errors.AsType[*extension.Error](err); ok {
			return failure
		}
		if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
			return invalid("field %.64q cannot be a JSON %.64s", mismatch.Field, mismatch.Value)
		} else if err != nil {
			return invalid("malformed body: %.200v", err)
		}
		if _, err := decoder.Token(); err != io.EOF {
			return invalid("malformed body: data follows the JSON object")
		}
		return checkFieldsDiffer(body)
	})
	return value, err
}

// checkFieldsDiffer rejects an object that repeats a field. The decoder ignores the case of a name, and keeps the last value.
func checkFieldsDiffer(body []byte) error {
	type field struct {
		object int64 // where it begins
		name   string
	}
	decoder := jsontext.NewDecoder(bytes.NewReader(body), jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(true))
	seen := map[field]bool{}
	var objects []int64
	for {
		token, err := decoder.ReadToken()
		if err == io.EOF {
			return nil
		} else if err != nil {
			return invalid("malformed body: %.200v", err)
		}
		switch within, tokens := decoder.StackIndex(decoder.StackDepth()); {
		case token.Kind() == '{':
			objects = append(objects, decoder.InputOffset())
		case token.Kind() == '}':
			objects = objects[:len(objects)-1]
		case within == '{' && tokens%2 == 1:
			f := field{objects[len(objects)-1], strings.ToLower(strings.ToUpper(token.String()))} // both, as the decoder takes ſ for s
			if seen[f] {
				return invalid("malformed body: field %.64q is repeated", f.name)
			}
			seen[f] = true
		}
	}
}

func (x *exchange) listTopics() error {
	names, err := x.session.Topics(x.ctx)
	if err != nil {
		return err
	}
	return respond(x, http.StatusOK, map[string][]string{"topics": append([]string{}, names...)})
}

func (x *exchange) describeTopic() error {
	type partition struct {
		Partition int     `json:"partition"`
		Leader    int32   `json:"leader"`
		Replicas  []int32 `json:"replicas"`
		InSync    []int32 `json:"in_sync"`
	}
	topic := struct {
		Name       string      `json:"name"`
		Partitions []partition `json:"partitions"`
	}{Name: x.r.PathValue("topic")}
	partitions, err := x.session.Partitions(x.ctx, topic.Name)
	if err != nil {
		return err
	}
	for i, p := range partitions {
		topic.Partitions = append(topic.Partitions, partition{i, p.Leader, p.Replicas, append([]int32{}, p.InSync...)})
	}
	return respond(x, http.StatusOK, topic)
}

func (x *exchange) createTopic() error {
	request, err := decodeBody[struct {
		Name              string                     `json:"name"`
		Partitions        int32                      `json:"partitions"`
		ReplicationFactor int16                      `json:"replication_factor"`
		Configs           map[string]json.RawMessage `json:"configs"`
	}](x)
	if err != nil {
		return err
	}
	config := extension.TopicConfig{Partitions: request.Partitions, ReplicationFactor: request.ReplicationFactor, Configs: map[string]string{}}
	for name, raw := range request.Configs {
		composite := raw[0] == '{' || raw[0] == '['
		value, err := recordjson.NewScanner(raw, recordjson.Limits{}).Content()
		if err != nil || value == nil || composite {
			return invalid("configs: %.64q must be a string, number or boolean", name)
		}
		config.Configs[name] = string(value)
	}
	if err := x.session.CreateTopic(x.ctx, request.Name, config); err != nil {
		return err
	}
	x.w.Header().Set("Location", "/v1/topics/"+request.Name)
	return respond(x, http.StatusCreated, map[string]string{"name": request.Name})
}

func (x *exchange) committed() error {
	format := x.query.Get("format")
	if x.query.Has("format") && format != "offset" && format != "cursor" {
		return invalid("format: %.64q is neither offset nor cursor", format)
	}
	cursors, err := x.session.CommittedCursors(x.ctx, x.r.PathValue("group"), x.r.PathValue("topic"))
	if err != nil {
		return err
	}
	// An entry has only one of the two forms, so that the response is a valid body for a commit.
	type entry struct {
		Partition int32  `json:"partition"`
		Offset    *int64 `json:"offset,omitempty"`
		Cursor    string `json:"cursor,omitempty"`
	}
	entries := make([]entry, len(cursors))
	for i, c := range cursors {
		entries[i].Partition = c.Partition
		if format == "cursor" {
			entries[i].Cursor = formatCursor(c)
		} else {
			entries[i].Offset = &c.Offset
		}
	}
	return respond(x, http.StatusOK, map[string][]entry{"offsets": entries})
}

func (x *exchange) commit() error {
	request, err := decodeBody[struct {
		Offsets []struct {
			Partition *int32  `json:"partition"`
			Offset    *int64  `json:"offset"`
			Cursor    *string `json:"cursor"`
		} `json:"offsets"`
	}](x)
	if err != nil {
		return err
	}
	if len(request.Offsets) == 0 {
		return invalid("the body has no offsets")
	}
	var positions []extension.Position
	var cursors []extension.Cursor
	for i, p := range request.Offsets {
		if p.Partition == nil || (p.Offset == nil) == (p.Cursor == nil) {
			return invalid("entry %d of offsets needs a partition, and either a cursor or an offset", i)
		}
		cursor := extension.Cursor{Topic: x.r.PathValue("topic"), Partition: *p.Partition}
		if p.Offset != nil {
			cursor.Offset = *p.Offset
		} else if cursor.Offset, cursor.Lineage, err = parseCursor("cursor", *p.Cursor); err != nil {
			return err
		}
		cursors = append(cursors, cursor)
		positions = append(positions, extension.Position{Partition: cursor.Partition, Offset: cursor.Offset})
	}
	if err := x.session.CommitCursors(x.ctx, x.r.PathValue("group"), cursors...); err != nil {
		return err
	}
	return respond(x, http.StatusOK, offsetsBody{positionsOf(positions)})
}
