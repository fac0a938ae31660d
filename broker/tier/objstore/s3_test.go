package objstore

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// quirk may change a request or respond to it. It returns false to pass it on to an ordinary server.
type quirk func(http.ResponseWriter, *http.Request) bool

// serve starts a server on loopback, and sets static credentials and no region.
func serve(t *testing.T, q quirk) Config {
	for name, value := range map[string]string{"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_SESSION_TOKEN": "", "AWS_REGION": "", "AWS_DEFAULT_REGION": ""} {
		t.Setenv(name, value)
	}
	backend := s3mem.New()
	mustSucceed(t, backend.CreateBucket("bucket"))
	next := gofakes3.New(backend).Server()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !q(w, r) {
			next.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	return Config{URL: "s3://bucket/p", Endpoint: server.URL, Credentials: "env"}
}

func mustSucceed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func mustOpen(t *testing.T, config Config) Store {
	t.Helper()
	store, err := Open(config)
	mustSucceed(t, err)
	return store
}

func reject(w http.ResponseWriter, status int, code, more string) bool {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>rejected</Message>%s</Error>", code, more)
	return true
}

// bucketIn denies GetBucketLocation, and leaves requests for other regions to wrong.
func bucketIn(region string, wrong quirk) quirk {
	return func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Query().Has("location") {
			return reject(w, http.StatusForbidden, "AccessDenied", "")
		}
		return !strings.Contains(r.Header.Get("Authorization"), "/"+region+"/s3/") && wrong(w, r)
	}
}

func noHint(w http.ResponseWriter, _ *http.Request) bool {
	return reject(w, http.StatusBadRequest, "InvalidRegionName", "")
}

func hintInBody(w http.ResponseWriter, _ *http.Request) bool {
	return reject(w, http.StatusBadRequest, "AuthorizationHeaderMalformed", "<Region>eu-north-1</Region>")
}

func redirect(w http.ResponseWriter, _ *http.Request) bool {
	w.Header().Set("X-Amz-Bucket-Region", "eu-north-1")
	return reject(w, http.StatusMovedPermanently, "PermanentRedirect", "")
}

func TestRegionIsFoundWithoutGetBucketLocation(t *testing.T) {
	for name, c := range map[string]struct {
		server                         quirk
		setting, region, defaultRegion string
	}{
		"AWS_REGION":          {server: bucketIn("eu-north-1", noHint), region: "eu-north-1", defaultRegion: "us-west-2"},
		"AWS_DEFAULT_REGION":  {server: bucketIn("eu-north-1", noHint), defaultRegion: "eu-north-1"},
		"setting":             {server: bucketIn("eu-north-1", noHint), setting: "eu-north-1", region: "us-west-2"},
		"redirect":            {server: bucketIn("eu-north-1", redirect)},
		"host in another one": {server: bucketIn("eu-north-1", hintInBody), region: "us-west-2"},
		"only HEAD tells": {server: bucketIn("eu-north-1", func(w http.ResponseWriter, r *http.Request) bool {
			return r.Method == http.MethodHead && redirect(w, r) || noHint(w, r)
		})},
		"server without regions": {server: bucketIn("us-east-1", noHint), region: "us-west-2"},
	} {
		t.Run(name, func(t *testing.T) {
			config, ctx := serve(t, c.server), t.Context()
			config.Region = c.setting
			t.Setenv("AWS_REGION", c.region)
			t.Setenv("AWS_DEFAULT_REGION", c.defaultRegion)
			// Each call is the first of its store.
			mustSucceed(t, mustOpen(t, config).Put(ctx, "a/x", strings.NewReader("x")), mustOpen(t, config).ReadAt(ctx, "a/x", []byte{0}, 0))
			body, err := mustOpen(t, config).(Streamer).Stream(ctx, "a/x", 0, 1)
			mustSucceed(t, err)
			mustSucceed(t, body.Close())
			store := mustOpen(t, config)
			if objects, err := store.List(ctx, "a/"); len(objects) != 1 {
				t.Fatalf("listed %v, %v", objects, err)
			}
			if mustSucceed(t, store.Delete(ctx, Object{Key: "a/x"})); store.Requests().Delete.Load() != 1 {
				t.Error("the region was not remembered")
			}
		})
	}
}

func TestWrongRegionSettingIsReported(t *testing.T) {
	config := serve(t, bucketIn("eu-north-1", hintInBody))
	config.Region = "us-west-2"
	if _, err := mustOpen(t, config).List(t.Context(), "a/"); !strings.Contains(fmt.Sprint(err), `"eu-north-1", not "us-west-2"; correct ringlog.remote.region`) {
		t.Error(err)
	}
}

func TestDeletingADeletedObjectSucceeds(t *testing.T) {
	for code, succeeds := range map[string]bool{"NoSuchKey": true, "NoSuchBucket": false} {
		config := serve(t, func(w http.ResponseWriter, r *http.Request) bool {
			return r.Method == http.MethodDelete && reject(w, http.StatusNotFound, code, "")
		})
		if err := mustOpen(t, config).Delete(t.Context(), Object{Key: "a/x"}); (err == nil) != succeeds {
			t.Errorf("%s: %v", code, err)
		}
	}
}

func TestUploadsOfADeadBrokerAreFound(t *testing.T) {
	for _, exactKeyOnly := range []bool{false, true} {
		var dead, marked atomic.Bool
		config := serve(t, func(w http.ResponseWriter, r *http.Request) bool {
			query := r.URL.Query()
			marked.CompareAndSwap(false, strings.HasSuffix(r.URL.Path, ".upload"))
			if exactKeyOnly && r.Method == http.MethodGet && query.Has("uploads") && query.Get("prefix") != "p/a/x" {
				fmt.Fprint(w, "<ListMultipartUploadsResult></ListMultipartUploadsResult>")
				return true
			}
			return dead.Load() && r.Method == http.MethodDelete && reject(w, http.StatusBadRequest, "Dead", "")
		})
		ctx, part := t.Context(), make([]byte, partBytes)
		dead.Store(true)
		if mustOpen(t, config).Put(ctx, "a/x", io.MultiReader(bytes.NewReader(part), iotest.ErrReader(io.ErrClosedPipe))) == nil {
			t.Fatal("the upload succeeded")
		}
		dead.Store(false)
		successor := mustOpen(t, config)
		left, err := successor.List(ctx, "a/")
		if len(left) != 1 || left[0].Key != "a/x" || left[0].Upload == "" {
			t.Fatalf("exact key only %t: listed %v, %v; want one upload", exactKeyOnly, left, err)
		}
		mustSucceed(t, successor.Delete(ctx, left[0]), successor.Put(ctx, "a/y", bytes.NewReader(part)))
		if left, err = successor.List(ctx, "a/"); len(left) != 1 || left[0] != (Object{Key: "a/y"}) || marked.Load() != exactKeyOnly {
			t.Errorf("exact key only %t: listed %v, %v; markers used: %t", exactKeyOnly, left, err, marked.Load())
		}
	}
}

func TestLifecycleWarnings(t *testing.T) {
	const expiry = "<NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays></NoncurrentVersionExpiration>"
	rule := func(filter, action string) string {
		return "<Rule><ID>r</ID><Status>Enabled</Status><Filter>" + filter + "</Filter>" + action + "</Rule>"
	}
	transition := func(days int, class string) string {
		return fmt.Sprintf("<Transition><Days>%d</Days><StorageClass>%s</StorageClass></Transition>", days, class)
	}
	for _, c := range []struct{ versioning, rules, want string }{
		{"", "", ""},
		{"", "denied", ""},
		{"Enabled", "", "no lifecycle rule"},
		{"Suspended", "", "no lifecycle rule"},
		{"denied", "denied", "cannot be read"},
		{"Enabled", "<Rule><Action><Delete/></Action></Rule>", "cannot be read"},
		{"Enabled", rule("", expiry), ""},
		{"Enabled", rule("<Prefix>p/</Prefix>", expiry+"<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>"), ""},
		{"Enabled", rule("<Prefix>p/c/owner/</Prefix>", expiry), "no lifecycle rule"},
		{"Enabled", rule("<Tag><Key>k</Key><Value>v</Value></Tag>", expiry), "no lifecycle rule"},
		{"Enabled", rule("<ObjectSizeLessThan>9</ObjectSizeLessThan>", expiry), "no lifecycle rule"},
		{"Enabled", strings.Replace(rule("", expiry), "Enabled", "Disabled", 1), "no lifecycle rule"},
		{"Enabled", rule("", strings.Replace(expiry, "<NoncurrentDays>", "<NewerNoncurrentVersions>1</NewerNoncurrentVersions><NoncurrentDays>", 1)), "no lifecycle rule"},
		{"", rule("", "<Expiration><Days>30</Days></Expiration>"), "expires current objects"},
		{"", rule("<Prefix>other/</Prefix>", "<Expiration><Days>30</Days></Expiration>"), ""},
		{"", rule("", "<AllVersionsExpiration><Days>30</Days></AllVersionsExpiration>"), "expires current objects"},
		{"", rule("", transition(30, "GLACIER")), "GLACIER"},
		{"", rule("", transition(90, "GLACIER")+transition(30, "STANDARD_IA")), "GLACIER"},
		{"", rule("", transition(30, "STANDARD_IA")+transition(180, "DEEP_ARCHIVE")+transition(90, "GLACIER_IR")), "DEEP_ARCHIVE"},
		{"", rule("", transition(30, "STANDARD_IA")+transition(90, "GLACIER_IR")), ""},
	} {
		store := mustOpen(t, serve(t, func(w http.ResponseWriter, r *http.Request) bool {
			switch query := r.URL.Query(); {
			case query.Has("versioning") && c.versioning == "denied", query.Has("lifecycle") && c.rules == "denied":
				return reject(w, http.StatusForbidden, "AccessDenied", "")
			case query.Has("versioning"):
				fmt.Fprintf(w, "<VersioningConfiguration><Status>%s</Status></VersioningConfiguration>", c.versioning)
			case query.Has("lifecycle") && c.rules == "":
				return reject(w, http.StatusNotFound, "NoSuchLifecycleConfiguration", "")
			case query.Has("lifecycle"):
				fmt.Fprintf(w, "<LifecycleConfiguration>%s</LifecycleConfiguration>", c.rules)
			default:
				w.Header().Set("X-Amz-Version-Id", cmp.Or(c.versioning, "null"))
			}
			return true
		}))
		mustSucceed(t, store.Put(t.Context(), "c/x", strings.NewReader("x")))
		if got := strings.Join(store.(Auditor).Warnings(t.Context(), "c/"), "\n"); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("versioning %q, rules %s: got %q, want %q", c.versioning, c.rules, got, c.want)
		}
	}
}

// hostRecorder is a transport that opens no connection.
type hostRecorder struct{ host string }

func (h *hostRecorder) RoundTrip(r *http.Request) (*http.Response, error) {
	h.host = r.URL.Host
	response := httptest.NewRecorder()
	if r.Method == http.MethodDelete && !strings.Contains(r.Header.Get("Authorization"), "/eu-north-1/s3/") {
		hintInBody(response, r)
	} else {
		response.WriteHeader(http.StatusNoContent)
	}
	return response.Result(), nil
}

func TestAmazonEndpointIsDualStackOnlyIfConfigured(t *testing.T) {
	config := serve(t, noHint) // for the credentials
	const privateLink = "bucket.vpce-1a2b.s3.eu-north-1.vpce.amazonaws.com"
	for endpoint, want := range map[string]string{
		"":                                    "s3.eu-north-1.amazonaws.com", // after the change of region
		"https://s3.amazonaws.com":            "s3.eu-north-1.amazonaws.com",
		"https://s3.eu-north-1.amazonaws.com": "s3.eu-north-1.amazonaws.com",
		"https://s3.dualstack.eu-north-1.amazonaws.com": "s3.dualstack.eu-north-1.amazonaws.com",
		"https://" + privateLink:                        privateLink,
	} {
		config.Endpoint = endpoint
		store, err := openS3(&url.URL{Host: "logs"}, config)
		mustSucceed(t, err)
		var transport hostRecorder
		store.(*s3).transport = &transport
		if err := store.Delete(t.Context(), Object{Key: "x"}); err != nil || transport.host != "logs."+want {
			t.Errorf("endpoint %q: got host %s, %v; want %s", endpoint, transport.host, err, want)
		}
	}
}
