package tier

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"io"

	"ringlog/engine"
	local "ringlog/engine/segment"
	"ringlog/internal/base/stages"
	"ringlog/record"
)

// epochsMax bounds the leader epoch history that each segment carries.
const epochsMax = 1024

// segmentWriter streams batches into a segment's object and derives its index and state from them.
type segmentWriter struct {
	out     io.Writer
	segment *segment
	blocks  []block
	epochs  engine.Epochs
	replica engine.Replica
}

// upload stores the offsets of s in a new object and completes s. It advances state to the end of s.
func (r *round) upload(ctx context.Context, source Log, s *segment, state *engine.Reset) error {
	if activity := r.options.Activity; activity != nil {
		activity.Begin(stages.Upload, stages.Now())
		defer func() { activity.End(stages.Upload, stages.Now()) }()
	}
	reader, writer := io.Pipe()
	key, stored := r.segmentKey(r.remote, *s), make(chan error, 1)
	go func() {
		err := r.options.Store.Put(ctx, key, reader)
		reader.CloseWithError(err)
		stored <- err
	}()
	stop := context.AfterFunc(ctx, func() { reader.CloseWithError(ctx.Err()) })
	defer stop()
	err := r.writeSegment(ctx, source, writer, key, s, state)
	writer.CloseWithError(err)
	return cmp.Or(<-stored, err)
}

// previousState returns the state at offset. Damage to the previous object costs its producer state but must not stop uploads.
func (r *round) previousState(ctx context.Context, offset int64) (engine.Reset, error) {
	state, err := r.State(ctx, r.remote, offset)
	if isDamage(err) {
		r.loadEnded(err)
		return engine.Reset{}, nil
	}
	return state, err
}

func (r *round) writeSegment(ctx context.Context, source Log, out io.Writer, key string, s *segment, state *engine.Reset) error {
	w := segmentWriter{out: out, segment: s, epochs: state.Epochs, replica: r.options.NewReplica()}
	w.replica.SetMirroredBelow(r.Config.MirroredBelow)
	if err := w.replica.Restore(state.Snapshot); err != nil {
		return err
	}
	var data []byte
	for offset := s.Base; offset < s.Next; {
		var err error
		if data, err = source.Read(ctx, data[:0], offset, blockBytes); err != nil {
			return err
		}
		if len(data) == 0 {
			return fmt.Errorf("%w: no batch at offset %d", engine.ErrUnreadable, offset)
		}
		var run []byte
		run, offset = cut(data, offset, s.Next, blockBytes)
		if err := r.uploads.wait(ctx, len(run)); err != nil {
			return err
		}
		if err := w.write(run); err != nil {
			return err
		}
	}
	// A repair may have patched in transactions that Aborted does not know yet. It lowers the stable offset until then.
	if status, err := r.Log.Status(ctx); err != nil {
		return err
	} else if stable := status.Frontiers.Stable; stable < s.Next {
		return fmt.Errorf("the last stable offset fell to %d during the upload of offsets %d to %d", stable, s.Base, s.Next-1)
	}
	*state = w.state(r.options.NowMillis())
	indexFrame := sealFrame(key, appendList(appendList(newFrame(), w.blocks), source.Aborted(s.Base, s.Next)))
	stateFrame := sealFrame(key, appendList(appendList(newFrame(), state.Epochs), state.Snapshot))
	s.IndexBytes, s.StateBytes = uint32(len(indexFrame)), uint32(len(stateFrame))
	_, err := out.Write(append(indexFrame, stateFrame...))
	return err
}

// write appends batches. It drops the empty ones that an earlier compaction left, except at the segment's end.
func (w *segmentWriter) write(data []byte) error {
	kept := data[:0]
	for len(data) > 0 {
		batch, rest, err := record.Next(data)
		if err == nil {
			err = batch.Check()
		}
		if err != nil {
			return err
		}
		w.replica.Replay(batch)
		if batch.LeaderEpoch() > w.epochs.Last() {
			w.epochs = append(w.epochs, local.Epoch{Epoch: batch.LeaderEpoch(), Start: batch.BaseOffset()})
		}
		if data = rest; batch.RecordCount() > 0 || batch.LastOffset()+1 >= w.segment.Next {
			w.index(batch)
			kept = append(kept, batch...)
		}
	}
	_, err := w.out.Write(kept)
	return err
}

func (w *segmentWriter) index(batch record.Batch) {
	s := w.segment
	if len(w.blocks) == 0 || int(w.blocks[len(w.blocks)-1].Bytes)+len(batch) > blockBytes {
		w.blocks = append(w.blocks, block{Position: s.Bytes, Base: batch.BaseOffset(), MaxTimestamp: record.NoTimestamp})
	}
	b := &w.blocks[len(w.blocks)-1]
	b.Next, b.MaxTimestamp = batch.LastOffset()+1, max(b.MaxTimestamp, batch.MaxTimestamp())
	b.Bytes, b.Checksum = b.Bytes+uint32(len(batch)), crc32.Update(b.Checksum, castagnoli, batch)
	s.Bytes, s.MaxTimestamp = s.Bytes+int64(len(batch)), max(s.MaxTimestamp, b.MaxTimestamp)
}

// state returns what a replica needs whose log starts after the segment.
func (w *segmentWriter) state(nowMillis int64) engine.Reset {
	end := w.segment.Next
	at := engine.Frontiers{Start: end, Stable: end, HighWatermark: end, Durable: end, Written: end, Next: end}
	w.replica.Step(nowMillis, &engine.Event{Kind: engine.EventOpened, Frontiers: at}, nil)
	w.replica.Step(nowMillis, &engine.Event{Kind: engine.EventStartAdvanced, Frontiers: at}, nil)
	for w.replica.Sweep(nowMillis) > 0 { // or every segment would carry the expired producers of all earlier ones
	}
	return engine.Reset{Offset: end, Epochs: w.epochs[max(len(w.epochs)-epochsMax, 0):], Snapshot: w.replica.AppendSnapshot(nil)}
}
