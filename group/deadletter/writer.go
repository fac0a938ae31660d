package deadletter

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"ringlog/group/share"
	"ringlog/record"
)

const (
	// BatchBytesMax bounds a batch of several letters, which is never compressed. A single letter may be larger.
	BatchBytesMax = 512 << 10
	// plainBytesMax is the size above which a copy stays compressed, whatever its topic allows.
	plainBytesMax = 1 << 20
	// pathBytesMax bounds share.HeaderPath.
	pathBytesMax = 4096
	// recordOverheadMax covers the length, attributes, deltas and header count of a record.
	recordOverheadMax = 24
)

// Omission is why a letter lacks its copy or its reason: the value of share.HeaderOmitted.
type Omission string

// The omissions.
const (
	OmittedAccess     Omission = "access"
	OmittedSize       Omission = "size"
	OmittedUnreadable Omission = "unreadable"
)

// Target is a dead-letter topic.
type Target struct {
	Name string
	// BytesMax is max.message.bytes, and DecompressedMax is max.decompressed.message.bytes or 0. They bound the copy
	// without the letter's own headers, so that a topic takes the letters of any other with the same limits.
	BytesMax, DecompressedMax int
	// FixedCodec says that the topic stores every batch with Codec at Level.
	FixedCodec bool
	Codec      record.Codec
	Level      int
}

// Options describe the letters of one share-partition.
type Options struct {
	Group, Topic, TopicID string
	Partition             int32
	// FromLetters says that Topic is a dead-letter topic too.
	FromLetters bool
	Target      Target
	Copies      bool
	// Restricted says that a reader of Target may not read Topic. The letters then reveal nothing of a record's content:
	// they have no copy, no reason, which may quote it, and a checksum of its timestamp only.
	Restricted bool
	NowMillis  int64
	// ReservedBytes is the size of batch that the caller has memory for, if that is above BatchBytesMax.
	ReservedBytes int
}

// Writer builds one batch of letters.
type Writer struct {
	// Written counts the letters in the batch, and Loops those left out because Target has had their record.
	Written, Loops int
	// Omitted counts the written letters that are incomplete.
	Omitted map[Omission]int
	// NeededBytes, unless 0, is the Options.ReservedBytes without which the next letter cannot be added.
	NeededBytes int

	options Options
	fields  record.FieldWriter
	bytes   int          // an upper bound of the batch in fields
	single  record.Batch // a letter that needs a batch of its own
	err     error
}

// NewWriter returns an empty Writer.
func NewWriter(options Options) *Writer {
	w := &Writer{options: options, Omitted: map[Omission]int{}, bytes: record.HeaderBytes}
	w.fields.Reset(record.CodecNone, 0, math.MaxInt)
	return w
}

// Add adds a letter if it fits, and reports whether another may follow. source is nil if the record cannot be read.
func (w *Writer) Add(l share.Letter, source *Record) (more bool) {
	o := &w.options
	if slices.Contains(o.path(source), o.Target.Name) {
		w.Loops++
		return true
	}
	var omitted Omission
	if o.Restricted && (o.Copies || l.Reason != "") {
		omitted, l.Reason = OmittedAccess, ""
	} else if o.Copies && source == nil {
		omitted = OmittedUnreadable
	}
	d := o.draft(l, source, omitted)
	if w.Written > 0 && w.bytes+d.bytes() > min(o.Target.BytesMax, BatchBytesMax) {
		return false
	}
	if needed := min(w.bytes+d.bytes(), o.Target.BytesMax); needed > max(o.ReservedBytes, BatchBytesMax) {
		w.NeededBytes = needed
		return false
	}
	if d.copied != nil && w.bytes+d.bytes() > min(o.Target.BytesMax, plainBytesMax) {
		if w.single, w.err = o.buildLarge(d); !errors.Is(w.err, record.ErrRewriteTooLarge) {
			w.Written++
			return false
		}
		omitted, d = OmittedSize, o.draft(l, source, OmittedSize)
	}
	if omitted != "" {
		w.Omitted[omitted]++
	}
	w.Written, w.bytes, w.err = w.Written+1, w.bytes+d.bytes(), d.write(&w.fields, o.NowMillis)
	return w.err == nil
}

// Build returns the batch. REQUIRES: Written is not 0.
func (w *Writer) Build() (record.Batch, error) {
	if w.single != nil || w.err != nil {
		return w.single, w.err
	}
	return w.fields.Build()
}

// buildLarge uses the codec of the source, which the queue's clients are known to support.
func (o *Options) buildLarge(d draft) (record.Batch, error) {
	target, source := o.Target, d.copied.scanner.batch
	if !target.FixedCodec {
		target.Codec, target.Level = source.Codec(), 0
	}
	// Clients decode a letter in memory, and the target's leader validates it within the timeout of one call.
	if d.bytes() > record.DecompressedBytesMax && (target.Codec != record.CodecNone || source.Codec() != record.CodecNone) {
		return nil, record.ErrRewriteTooLarge
	}
	if target.Codec != record.CodecNone {
		if target.DecompressedMax > 0 && d.copied.copyBytes > target.DecompressedMax {
			return nil, record.ErrRewriteTooLarge
		}
		if len(source) <= target.BytesMax { // the producer may have compressed better
			target.BytesMax += target.BytesMax / 4
		}
	}
	var fields record.FieldWriter
	fields.Reset(target.Codec, target.Level, target.BytesMax+d.bytes()-d.copied.copyBytes)
	if err := d.write(&fields, o.NowMillis); err != nil {
		return nil, err
	}
	return fields.Build()
}

// path returns the dead-letter topics that a record has been in.
func (o *Options) path(source *Record) (path []string) {
	if !o.FromLetters {
		return nil
	}
	if source != nil && source.Source().Topic != "" { // the path of any other record was never authorized
		if earlier := source.letter[share.HeaderPath]; earlier != "" && len(earlier) < pathBytesMax {
			path = strings.Split(earlier, ",")
		}
	}
	return append(path, o.Topic)
}

// origin returns the topic in which a chain of letters began, so that its ACLs outlast the earlier letters.
func (o *Options) origin(source *Record) string {
	if !o.FromLetters || source == nil {
		return ""
	}
	revealed, _ := source.Revealed()
	if revealed.Topic != "" && source.Chained() {
		revealed.Topic = source.letter[share.HeaderOrigin]
	}
	return revealed.Topic[:min(len(revealed.Topic), pathBytesMax)]
}

// draft is a letter that is measured but not encoded.
type draft struct {
	copied *Record // may be nil
	// own are the fields after the copy.
	own                 []record.FieldPiece
	headers, fieldBytes int
}

func (o *Options) draft(l share.Letter, source *Record, omitted Omission) (d draft) {
	checksum, copied := source.Checksum(0), ""
	if o.Restricted && source != nil {
		checksum = max(source.checksums.timestamp, 1)
	}
	if o.Copies && omitted == "" {
		d, copied = draft{copied: source, headers: source.copyHeaders, fieldBytes: source.copyBytes}, "true"
	} else {
		d.own = []record.FieldPiece{{Field: record.FieldKey, Length: -1}, {Field: record.FieldValue, Length: -1}}
	}
	for i, value := range []string{o.Topic, strconv.Itoa(int(o.Partition)), strconv.FormatInt(l.Offset, 10), o.Group,
		strconv.Itoa(int(l.Count)), l.Message(), l.Cause.String(), o.TopicID, strings.Join(o.path(source), ","),
		strconv.FormatUint(uint64(checksum), 16), copied, string(omitted), o.origin(source)} {
		if value != "" {
			d.headers++
			d.own = append(d.own, textField(record.FieldHeaderKey, letterHeaders[i]), textField(record.FieldHeaderValue, value))
		}
	}
	for _, p := range d.own {
		d.fieldBytes += p.EncodedBytes()
	}
	return d
}

func textField(field record.Field, text string) record.FieldPiece {
	return record.FieldPiece{Field: field, Length: len(text), Bytes: []byte(text)}
}

func (d *draft) bytes() int { return recordOverheadMax + d.fieldBytes }

func (d *draft) write(w *record.FieldWriter, nowMillis int64) (err error) {
	if w.Begin(nowMillis, d.headers, d.fieldBytes); d.copied != nil {
		err = d.copied.copyTo(w)
	}
	for _, p := range d.own {
		w.Add(p)
	}
	return err
}
