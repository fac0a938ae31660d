package httpguard

import "net/http"

// BeginStream makes a response of unknown length fail visibly unless the handler calls finish after its last write.
// HTTP/1.0, which nginx uses by default, ends such a response by closing the connection. An abort, a timeout or the
// death of the process would look the same, so until finish they reset the connection instead.
func BeginStream(w http.ResponseWriter, r *http.Request) (finish func()) {
	c, limited := r.Context().Value(connKey{}).(*conn)
	if !limited || r.ProtoAtLeast(1, 1) {
		return func() {}
	}
	_ = c.SetLinger(0) // fails only on a closed connection
	return func() {
		if http.NewResponseController(w).Flush() == nil {
			_ = c.SetLinger(-1)
		}
	}
}
