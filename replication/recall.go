package replication

import "ringlog/meta"

// Recall makes the next Apply treat its new logs like those of a startup that has found stored on the disk.
func (n *Node) Recall(stored *meta.Image) { n.options.Stored = stored }
