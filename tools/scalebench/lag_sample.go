package main

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"ringlog/internal/base/pacing"
)

// lagSampleWait bounds the wait for a sample. An older release takes none above its limit of offsets.
const lagSampleWait = time.Minute

// awaitLagSample waits until the brokers have sampled the group in every topic, and records how long that took.
func (t *trial) awaitLagSample(ctx context.Context) error {
	began := time.Now()
	for sampled := 0; sampled < len(t.topics) && time.Since(began) < lagSampleWait; sampled = t.sampledTopics(ctx) {
		if err := pacing.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
	t.record("Last commit until the brokers have sampled it, s", time.Since(began).Seconds())
	return nil
}

// sampledTopics returns 0 if the broker does not respond.
func (t *trial) sampledTopics(ctx context.Context) int {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+t.cluster.Nodes[0].Admin+"/v1/lag?cluster=true", http.NoBody)
	if err != nil {
		return 0
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	var page struct{ Groups []struct{ Topics []struct{} } }
	if json.NewDecoder(response.Body).Decode(&page) != nil || len(page.Groups) == 0 {
		return 0
	}
	return len(page.Groups[0].Topics)
}
