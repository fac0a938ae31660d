package server

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/base/readysocket"
)

func TestOnlyACallerOnTheNodeAnnouncesAStop(t *testing.T) {
	for exposure, announces := range map[string]bool{
		"": true,
		"admin-addr=0.0.0.0:0 admin-allow-remote=true": false,
		"admin-tls-proxy=true":                         false,
		"admin-public-url=http://console.example.com":  false,
	} {
		t.Run(exposure, func(t *testing.T) {
			t.Parallel()
			roots := []string{t.TempDir(), t.TempDir(), t.TempDir()}
			servers, _ := startThreeWith(t, func(i int, config *Config) {
				config.image = &containerImage{root: roots[i]}
				mustSucceed(t, applySettings(config, exposure))
			})
			await := func(what string, holds func() bool) {
				t.Helper()
				mustSucceed(t, devcluster.Await(t.Context(), what, func(context.Context) error {
					if !holds() {
						return errors.New("not yet")
					}
					return nil
				}))
			}
			firstIsAnnounced := func() (announced bool) {
				await("a verdict of the third node", func() bool {
					text, status := get(t, servers[2], "/stopz")
					announced = strings.Contains(text, "node 1 is about to stop")
					return announced || status == http.StatusOK
				})
				return announced
			}
			if firstIsAnnounced() {
				t.Fatal("a stop is announced from the start")
			}
			for _, probe := range servers[0].restartProbes() {
				get(t, servers[0], probe.Path+"?wait=0s")
			}
			if firstIsAnnounced() != announces {
				t.Fatalf("a request to the admin port has announced a stop: %t", !announces)
			}
			await("the hook's announcement", func() bool {
				_, err := readysocket.AwaitStop(t.Context(), roots[0], 0)
				return err == nil && firstIsAnnounced()
			})
			if announces {
				return
			}

			// The third node waits for the first. A request must not make it believe that the second stops too.
			stop(t, servers[0])
			ended := make(chan readysocket.StopResult, 1)
			go func() {
				result, _ := readysocket.AwaitStop(t.Context(), roots[2], time.Hour)
				ended <- result
			}()
			get(t, servers[1], "/stopz?wait=0s")
			await("the end of the long wait", func() bool {
				if result, err := readysocket.AwaitStop(t.Context(), roots[2], 0); err != nil || result.Safe {
					t.Fatalf("without the first node: %+v, %v", result, err)
				}
				return len(ended) > 0
			})
			if result := <-ended; result.Safe || !strings.Contains(result.Sentence, "not safe") {
				t.Errorf("the wait that was cut short: %+v", result)
			}
		})
	}
}
