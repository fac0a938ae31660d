package security

// One permission covers many operations: Alter on the cluster lists logs, and also accepts their loss. A frontend
// therefore authorizes an administrative request through Session.For, which names the request in each audit entry.

import "fmt"

// targetBytesMax bounds the targets of one audit entry. Further targets are counted.
const targetBytesMax = 16 << 10

// Request describes a client's request for the audit log. It must hold no secret.
type Request struct {
	Operation string
	// targets is keyed by the name of the resource whose permission covers them.
	targets map[string]targetList
}

type targetList struct {
	texts          []string
	bytes, omitted int
}

// Add names a target in the entries about one resource.
func (r *Request) Add(resource, target string) {
	if r.targets == nil {
		r.targets = map[string]targetList{}
	}
	list := r.targets[resource]
	target = target[:min(len(target), detailBytesMax)]
	if list.bytes += len(target) + 1; list.bytes > targetBytesMax {
		list.omitted++
	} else {
		list.texts = append(list.texts, target)
	}
	r.targets[resource] = list
}

func (r *Request) targetsOf(resource string) []string {
	list := r.targets[resource]
	texts := append([]string{}, list.texts...)
	if list.omitted > 0 {
		texts = append(texts, fmt.Sprintf("and %d more", list.omitted))
	}
	return texts
}

// For returns the same session, with audit entries that name a request. The request must not change afterwards.
func (s *Session) For(request *Request) *Session {
	if s == nil {
		return nil
	}
	return &Session{s.sessionState, request}
}
