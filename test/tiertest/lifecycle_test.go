package tiertest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"ringlog/broker/tier/objstore"
)

func TestVerifyWarnsAboutVersionsThatNeverExpire(t *testing.T) {
	t.Parallel()
	s := startSite(t, startS3(t), 1, tiered...)
	s.store.inject(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		switch query := r.URL.Query(); {
		case query.Has("versioning"):
			fmt.Fprint(w, "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
		case query.Has("lifecycle"):
			reject(http.StatusNotFound, "NoSuchLifecycleConfiguration")(w, r, next)
		default:
			next.ServeHTTP(w, r)
		}
	})
	output, err := s.cli("tier", "verify")
	check(t, err)
	s.contains(output, "warning: the bucket keeps versions, and no lifecycle rule")
}

func TestStrayUploadMarkerIsDeleted(t *testing.T) {
	t.Parallel()
	s := startSite(t, startS3(t), 1, tiered...)
	check(t, s.store.Put(s.ctx, s.objects+"0/000000000001-0-0.segment"+objstore.MarkerSuffix, strings.NewReader("\n")))
	s.produce(2 * perSegment)
	s.awaitRemote()
}
