package scale

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"golang.org/x/sync/errgroup"

	"ringlog/admin/drill/devcluster"
)

// tracePeriodMax bounds the size of a trace.
const tracePeriodMax = 10 * time.Second

func tracePath(node *devcluster.Node) string { return node.DataDir + ".trace" }

// recordTraces saves an execution trace of each broker. The runtime adds CPU samples to it only while a profile runs.
func recordTraces(ctx context.Context, nodes []*devcluster.Node, period time.Duration) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, node := range nodes {
		for route, path := range map[string]string{"profile": os.DevNull, "trace": tracePath(node)} {
			group.Go(func() error {
				return download(ctx, fmt.Sprintf("http://%s/debug/pprof/%s?seconds=%g", node.Admin, route, period.Seconds()), path)
			})
		}
	}
	return group.Wait()
}

// get passes the body of a successful response to read.
func get(ctx context.Context, url string, read func(io.Reader) error) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	client := http.Client{Timeout: devcluster.Timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", url, response.Status)
	}
	return read(response.Body)
}

func download(ctx context.Context, url, path string) error {
	return get(ctx, url, func(body io.Reader) error {
		file, err := os.Create(path)
		if err != nil {
			return err
		}
		_, err = io.Copy(file, body)
		return errors.Join(err, file.Close())
	})
}

func readTraces(ctx context.Context, nodes []*devcluster.Node) (profiles []Profile, _ error) {
	for _, node := range nodes {
		file, err := os.Open(tracePath(node))
		if err != nil {
			return nil, err
		}
		profile, err := readProfile(ctx, file)
		file.Close()
		if err != nil {
			return nil, fmt.Errorf("read the trace of broker %d: %w", node.ID, err)
		}
		profiles = append(profiles, profile)
	}
	return profiles, nil
}
