package drill

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"ringlog/admin/drill/devcluster"
)

// storedBatch is where `ringlog dump` has found a batch.
type storedBatch struct {
	File            string
	Position, Bytes int64
	Journal         bool
	BaseOffset      int64 `json:"base_offset"`
}

// corruptReplicas flips one bit in each replica of partition 0, each in another batch, so that no copy is whole. It
// waits until all three are intact again.
func corruptReplicas(ctx context.Context, r *Run) error {
	if err := r.AwaitWrites(); err != nil {
		return err
	}
	ends, err := r.seal()
	if err != nil {
		return err
	}
	r.Log("all nodes: SIGTERM")
	if err := r.Stop(); err != nil {
		return err
	}
	var flipped []storedBatch
	for i, node := range r.Nodes {
		batches, err := r.storedBatches(ctx, node, ends[0])
		if err != nil {
			return err
		}
		if len(batches) <= len(r.Nodes) {
			return fmt.Errorf("node %d has only %d batches of %s-0", node.ID, len(batches), Topic)
		}
		batch := batches[(i+1)*len(batches)/(len(r.Nodes)+1)]
		flipped = append(flipped, batch)
		r.Log(fmt.Sprintf("node %d: one bit flipped in the batch at offset %d of %s-0", node.ID, batch.BaseOffset, Topic))
		if err := flipBit(filepath.Join(node.DataDir, "logs", batch.File), batch.Position+batch.Bytes-1); err != nil {
			return err
		}
		if r.checkBatch(ctx, node, batch) == nil {
			return fmt.Errorf("the files of node %d are still intact", node.ID)
		}
	}
	r.Log("all nodes: starting")
	if err := r.Start(ctx); err != nil {
		return err
	}
	if _, _, err := r.readAll(); err != nil {
		return err
	}
	for i, node := range r.Nodes {
		if err := devcluster.Await(ctx, fmt.Sprint("the repair of node ", node.ID), func(ctx context.Context) error { return r.checkBatch(ctx, node, flipped[i]) }); err != nil {
			return err
		}
		r.Log(fmt.Sprintf("node %d: repaired", node.ID))
	}
	return nil
}

// storedBatches lists the batches of partition 0 below end in the segments of a node.
func (r *Run) storedBatches(ctx context.Context, node *devcluster.Node, end int64) (batches []storedBatch, err error) {
	output, err := r.command(ctx, "dump", Topic+"-0", "--json", "--live", "--data-dir", node.DataDir)
	if err != nil {
		return nil, err
	}
	for line := range bytes.Lines(output) {
		var batch storedBatch
		if err := json.Unmarshal(line, &batch); err != nil {
			return nil, err
		}
		if !batch.Journal && batch.BaseOffset < end {
			batches = append(batches, batch)
		}
	}
	return batches, nil
}

// checkBatch returns an error unless the node's files have the batch with a valid checksum.
func (r *Run) checkBatch(ctx context.Context, node *devcluster.Node, want storedBatch) error {
	batches, err := r.storedBatches(ctx, node, want.BaseOffset+1)
	if err == nil && (len(batches) == 0 || batches[len(batches)-1].BaseOffset != want.BaseOffset) {
		return fmt.Errorf("the batch at offset %d is unreadable", want.BaseOffset)
	}
	return err
}

func flipBit(path string, position int64) error {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	var stored [1]byte
	if _, err = file.ReadAt(stored[:], position); err == nil {
		_, err = file.WriteAt([]byte{stored[0] ^ 1}, position)
	}
	return errors.Join(err, file.Sync(), file.Close())
}
