package endpoint

// The routes of net/http/pprof. That package is not used, because importing it adds them to http.DefaultServeMux in
// every program that embeds a broker.

import (
	"bytes"
	"cmp"
	"fmt"
	"html"
	"io"
	"net/http"
	"os"
	"runtime"
	"runtime/pprof"
	"runtime/trace"
	"strconv"
	"strings"
	"time"

	"github.com/google/pprof/profile"

	"ringlog/internal/base/pacing"
)

const profilesPath = "/debug/pprof/"

type profiler struct{ options *Options }

func (p profiler) register(mux *http.ServeMux) {
	mux.HandleFunc("GET /debug/pprof/{$}", listProfiles)
	mux.HandleFunc("GET /debug/pprof/", p.serveNamed)
	mux.HandleFunc("GET /debug/pprof/cmdline", p.serveCommandLine)
	mux.HandleFunc("GET /debug/pprof/symbol", serveSymbols)
	mux.HandleFunc("GET /debug/pprof/profile", p.recorder("profile", 30*time.Second, pprof.StartCPUProfile, pprof.StopCPUProfile))
	mux.HandleFunc("GET /debug/pprof/trace", p.recorder("trace", time.Second, trace.Start, trace.Stop))
}

func listProfiles(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	fmt.Fprint(w, "<!DOCTYPE html>\n<title>Profiles</title>\n<ul>\n")
	for _, named := range pprof.Profiles() {
		fmt.Fprintf(w, "<li><a href=\"%[1]s?debug=1\">%[1]s</a> (%[2]d)\n", html.EscapeString(named.Name()), named.Count())
	}
	for _, path := range []string{"goroutine?debug=2", "profile?seconds=30", "trace?seconds=1", "cmdline", "symbol"} {
		fmt.Fprintf(w, "<li><a href=\"%[1]s\">%[1]s</a>\n", path)
	}
	fmt.Fprint(w, "</ul>\n")
}

func (p profiler) serveCommandLine(w http.ResponseWriter, _ *http.Request) {
	setPlainText(w)
	fmt.Fprint(w, strings.Join(append([]string{os.Args[0]}, p.options.Arguments...), "\x00"))
}

// serveSymbols names the functions at the addresses in the query, which are separated by plus signs.
func serveSymbols(w http.ResponseWriter, r *http.Request) {
	setPlainText(w)
	fmt.Fprintln(w, "num_symbols: 1") // pprof only asks whether there are any
	for word := range strings.SplitSeq(r.URL.RawQuery, "+") {
		address, _ := strconv.ParseUint(word, 0, 64)
		if function := runtime.FuncForPC(uintptr(address)); function != nil {
			fmt.Fprintf(w, "%#x %s\n", address, function.Name())
		}
	}
}

// recorder serves what the runtime writes between start and stop.
func (p profiler) recorder(name string, usual time.Duration, start func(io.Writer) error, stop func()) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		period, ok := p.period(w, r, usual)
		if !ok {
			return
		}
		setDownload(w, name)
		if err := start(w); err != nil {
			failProfile(w, http.StatusInternalServerError, "cannot start the %s: %v", name, err)
			return
		}
		defer stop()
		pacing.Sleep(r.Context(), period)
	}
}

// serveNamed serves a profile of the runtime, such as heap. With seconds, it serves the change during that time.
func (p profiler) serveNamed(w http.ResponseWriter, r *http.Request) {
	named := pprof.Lookup(strings.TrimPrefix(r.URL.Path, profilesPath))
	if named == nil {
		failProfile(w, http.StatusNotFound, "unknown profile; they are listed at %s", profilesPath)
		return
	}
	period, ok := p.period(w, r, 0)
	if !ok {
		return
	}
	if collect, _ := strconv.Atoi(r.FormValue("gc")); collect > 0 && named.Name() == "heap" {
		runtime.GC()
	}
	switch debug, _ := strconv.Atoi(r.FormValue("debug")); {
	case period == 0 && r.FormValue("seconds") != "":
		failProfile(w, http.StatusBadRequest, "seconds must be positive")
	case period > 0 && debug != 0:
		failProfile(w, http.StatusBadRequest, "seconds and debug cannot be combined")
	case period > 0:
		delta, err := profileDelta(r, named, period)
		if err != nil {
			failProfile(w, http.StatusInternalServerError, "cannot compute the change of profile %s: %v", named.Name(), err)
			return
		}
		setDownload(w, named.Name()+"-delta")
		_ = delta.Write(w) // fails only if the client is gone
	case debug != 0:
		setPlainText(w)
		_ = named.WriteTo(w, debug)
	default:
		setDownload(w, named.Name())
		_ = named.WriteTo(w, 0)
	}
}

func profileDelta(r *http.Request, named *pprof.Profile, period time.Duration) (*profile.Profile, error) {
	before, err := snapshotProfile(named)
	if err != nil {
		return nil, err
	}
	pacing.Sleep(r.Context(), period)
	after, err := snapshotProfile(named)
	if err != nil {
		return nil, err
	}
	before.Scale(-1)
	delta, err := profile.Merge([]*profile.Profile{before, after})
	if err == nil {
		delta.TimeNanos, delta.DurationNanos = after.TimeNanos, after.TimeNanos-before.TimeNanos
	}
	return delta, err
}

func snapshotProfile(named *pprof.Profile) (*profile.Profile, error) {
	var encoded bytes.Buffer
	if err := named.WriteTo(&encoded, 0); err != nil {
		return nil, err
	}
	return profile.Parse(&encoded)
}

// period returns the seconds of a request, and extends its write deadline by them. If it returns false, it has responded.
func (p profiler) period(w http.ResponseWriter, r *http.Request, usual time.Duration) (time.Duration, bool) {
	limit := p.options.ProfileTimeout
	seconds, err := strconv.ParseFloat(cmp.Or(r.FormValue("seconds"), "0"), 64)
	if err != nil || !(seconds >= 0 && seconds <= limit.Seconds()) {
		failProfile(w, http.StatusBadRequest, "seconds must be a number up to %v", limit.Seconds())
		return 0, false
	}
	period := cmp.Or(time.Duration(seconds*float64(time.Second)), min(usual, limit))
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(p.options.RequestTimeout + period)) // else the server's own applies
	return period, true
}

func setPlainText(w http.ResponseWriter) {
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
}

func setDownload(w http.ResponseWriter, name string) {
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", fmt.Sprintf("attachment; filename=%q", name))
}

func failProfile(w http.ResponseWriter, status int, format string, arguments ...any) {
	w.Header().Del("Content-Disposition")
	w.Header().Set("X-Go-Pprof", "1") // makes go tool pprof print the text
	http.Error(w, "admin: "+fmt.Sprintf(format, arguments...), status)
}
