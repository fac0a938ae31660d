package tier

import (
	"bytes"
	"context"
	"strconv"
	"strings"

	"ringlog/broker/tier/objstore"
)

// A listing does not show corruption inside a segment. So the broker that finds it stores a note next to the segment,
// which tells later processes and leaders where to look. They trust only what they then read.

const noteInfix = ".corrupt-"

func noteKey(segmentKey string, offset int64) string {
	return segmentKey + noteInfix + strconv.FormatInt(offset, 10)
}

func parseNote(object objstore.Object) (segmentKey string, offset int64, ok bool) {
	segmentKey, number, _ := strings.Cut(object.Key, ".segment"+noteInfix)
	offset, err := strconv.ParseInt(number, 10, 64)
	return segmentKey + ".segment", offset, err == nil && object.Upload == ""
}

// putNote and deleteNote ignore errors, because the next audit tries again.
func (t *Tier) putNote(ctx context.Context, segmentKey string, offset int64) {
	if key := noteKey(segmentKey, offset); t.checkClaim(ctx) == nil {
		_ = t.options.Store.Put(ctx, key, bytes.NewReader(sealFrame(key, newFrame())))
	}
}

func (t *Tier) deleteNote(ctx context.Context, segmentKey string, offset int64) {
	if t.checkClaim(ctx) == nil {
		_ = t.options.Store.Delete(ctx, objstore.Object{Key: noteKey(segmentKey, offset)})
	}
}
