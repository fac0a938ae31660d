package tier

import (
	"context"
	"testing"
)

// patchedLog is repaired during an upload, and has yet to replay the transactions in the patch.
type patchedLog struct{ *rig }

func (l patchedLog) Read(ctx context.Context, dst []byte, offset int64, bytesMax int) ([]byte, error) {
	l.stable = 2
	return l.rig.Read(ctx, dst, offset, bytesMax)
}

func TestUploadFailsIfItsRecordsAreNoLongerStable(t *testing.T) {
	r := newRig(t)
	r.produce(5)
	round := r.round()
	round.Log = patchedLog{r}
	if err := round.run(t.Context()); err == nil || !r.remote().Empty() {
		t.Fatalf("the remote log is %+v: %v", r.remote(), err)
	}
	r.stable = 5
	r.expect(0, 4)
}
