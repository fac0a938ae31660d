package engine

// MirrorReplica is implemented by a Replica that can hold batches from another cluster.
type MirrorReplica interface {
	// SetMirroredBelow passes LogConfig.MirroredBelow. It is called before Restore, and again with each new configuration.
	SetMirroredBelow(epoch int32)
}

func (l *Log) configureMirror() {
	if replica, ok := l.replica.(MirrorReplica); ok {
		replica.SetMirroredBelow(l.config.MirroredBelow)
	}
}
