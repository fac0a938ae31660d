package txn

import "testing"

// After a recovery the log may lack epochs that producer 7 was given, so none of its epochs may be issued again.
func TestProducerBelowTheFloorGetsAFreshID(t *testing.T) {
	fresh := int64(100)
	recovered := func(t *testing.T) (*rig, Producer) {
		r, p := newRig(t, 3)
		r.machine.config.ProducerIDFloor = fresh
		return r, p
	}
	t.Run("end", func(t *testing.T) {
		r, p := recovered(t)
		r.expect(&End{"a", p, true, true, nil}, Result{Err: ErrNeedProducerID})
		r.expect(&End{"a", p, true, true, &fresh}, Result{Producer: Producer{ID: fresh}})
	})
	for name, self := range map[string]Producer{"new instance": NoProducer, "same instance": {7, 3}} {
		t.Run(name, func(t *testing.T) {
			r, _ := recovered(t)
			result := r.send(&Init{"a", 5000, self, &fresh, false})
			r.send(&Written{"a", r.machine.entries["a"].decision().Marker})
			if result.Producer != (Producer{ID: fresh}) {
				t.Fatalf("%+v", result)
			}
			r.expect(&Init{"a", 5000, NoProducer, nil, false}, Result{Producer: Producer{fresh, 1}})
		})
	}
}
