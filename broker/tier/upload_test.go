package tier

import (
	"context"
	"testing"
	"time"

	"ringlog/internal/base/stages"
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

func TestUploadsAreRecordedAsBackgroundWork(t *testing.T) {
	r := newRig(t)
	r.options.Activity = new(stages.Activity)
	r.produce(5)
	r.expect(0, 4)
	now := stages.Now()
	if during, after := r.options.Activity.Between(0, now), r.options.Activity.Between(now, now+time.Hour); during != 1<<stages.Upload || after != 0 {
		t.Errorf("the work was %b, and afterwards %b", during, after)
	}
}
