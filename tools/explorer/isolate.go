package main

import (
	"fmt"
	"slices"

	"ringlog/internal/base/pacing"
)

// isolationProbes is how often a write may time out before its partition counts as stalled.
const isolationProbes = 6

// isolate cuts one broker off from the other brokers, but not from dedicated controllers. If that is the only fault,
// every partition with three replicas must go on taking acks=all writes.
func (r *run) isolate(s step) error {
	impaired := slices.ContainsFunc(r.members(), func(n *node) bool {
		return !n.Running() || n.frozen || n.endSlow != nil || n.previous || len(n.settings) > 0 || len(glob(n.dir, "*"+unmountedSuffix)) > 0
	})
	alone := !impaired && len(r.cuts) == 0 && len(r.ledger.faulty) == 0 && len(r.serving()) >= 3 && r.status().Healthy
	v := r.view()
	s.To = without(r.plan.Deployment.brokers(), s.Nodes)
	r.cut(s)
	if !alone || v.MetadataResponse == nil {
		return nil
	}
	if err := pacing.Sleep(r.ctx, sessionTimeout); err != nil {
		return err
	}
	for _, p := range r.used(v) {
		var err error
		for attempt := 0; attempt < isolationProbes && len(v.partitions[p].ISR) >= 3 && r.writable(p); attempt++ {
			if err = r.probe(p, new(int64)); err == nil {
				break
			}
			_ = pacing.Sleep(r.ctx, sessionTimeout) // the caller checks the context
		}
		if err != nil && r.ctx.Err() == nil {
			r.findings = append(r.findings, finding{stalled, fmt.Sprintf("%v rejects acks=all while broker %d is cut off: %s", p, s.Nodes[0], oneLine(err.Error()))})
			break
		}
	}
	return nil
}
