package tier

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"ringlog/broker/tier/objstore"
	"ringlog/meta"
)

// Verification is the result of checking part of a remote log.
type Verification struct {
	// Next is the offset to continue from, unless Done.
	Next  int64 `json:"next"`
	Done  bool  `json:"done"`
	Bytes int64 `json:"bytes"`
	// Problems describes gaps and corrupt or missing objects.
	Problems []string `json:"problems"`
	// Orphans counts the unused objects that await cleanup. It is set when Done.
	Orphans int `json:"orphans"`
	// Warnings is the result of StoreWarnings, if the request asks for it. It is set when Done.
	Warnings []string `json:"warnings,omitempty"`
}

// note records damage and returns other errors.
func (v *Verification) note(err error) error {
	if isDamage(err) {
		v.Problems = append(v.Problems, err.Error())
		return nil
	}
	return err
}

// Verify downloads and checks a remote log from offset on, bypassing the caches, and stops soon after until.
func (t *Tier) Verify(ctx context.Context, topic meta.TopicID, partition int32, offset int64, until time.Time) (Verification, error) {
	log := t.options.Image().RemoteLog(topic, partition)
	v := Verification{Next: max(offset, log.Start), Problems: []string{}}
	err := t.verify(ctx, log, &v, until)
	// A concurrent commit deletes the catalogue and expired segments. The caller then repeats this part.
	if now := t.options.Image().RemoteLog(topic, partition); len(v.Problems) > 0 && now != log && (v.Bytes == 0 || now.Start > max(offset, log.Start)) {
		return Verification{Next: offset, Problems: []string{}}, nil
	}
	return v, err
}

// StoreWarnings describes the store's own rules that defeat retention or lose records.
func (t *Tier) StoreWarnings(ctx context.Context) []string {
	auditor, ok := t.options.Store.(objstore.Auditor)
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return auditor.Warnings(ctx, t.options.ClusterID+"/")
}

func (t *Tier) verify(ctx context.Context, log meta.RemoteLog, v *Verification, until time.Time) (err error) {
	var segments catalogue
	if !log.Empty() {
		if segments, err = t.downloadCatalogue(ctx, log); err != nil {
			v.Done = true
			return v.note(err)
		}
	}
	for _, s := range segments.from(v.Next) {
		if s.Base > v.Next {
			v.Problems = append(v.Problems, fmt.Sprintf("offsets %d to %d are in no segment", v.Next, s.Base-1))
		}
		if err := t.verifySegment(ctx, t.segmentKey(log, s), s, v, until); err != nil || time.Now().After(until) {
			return err
		}
	}
	orphans, _, err := t.unreferenced(ctx, log, segments)
	v.Done, v.Orphans = true, len(orphans)
	return err
}

func (t *Tier) verifySegment(ctx context.Context, key string, s segment, v *Verification, until time.Time) error {
	x, err := t.downloadIndex(ctx, key, s)
	if err != nil {
		v.Next = s.Next
		return v.note(err)
	}
	var data []byte
	own := streams{next: map[cacheKey]chan io.ReadCloser{}} // these end with ctx, so consumers must not inherit them
	for _, b := range x.from(v.Next) {
		data = slices.Grow(data[:0], int(b.Bytes))[:b.Bytes]
		read := own.enqueue(t.options.Store, key, b, s.Bytes)
		read.awaitTurn()
		err := t.downloadBlock(ctx, read, b, data)
		if read.finish(); v.note(err) != nil {
			return err
		}
		v.Next, v.Bytes = min(b.Next, s.Next), v.Bytes+int64(b.Bytes)
		if v.Next < s.Next && time.Now().After(until) {
			return nil
		}
	}
	_, err = t.downloadState(ctx, key, s)
	return v.note(err)
}
