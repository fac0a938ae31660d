package kubenode

// Polling and watching use the API directly, because each run of kubectl costs a tenth of a second of CPU time.

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

// send returns the body of a successful response. The request's body is YAML.
func send(ctx context.Context, method, path, body string) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, method, server+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/yaml")
	response, err := apiClient.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode >= http.StatusMultipleChoices {
		defer response.Body.Close()
		reason, _ := io.ReadAll(response.Body)
		return nil, fmt.Errorf("%s %s: %s: %s", method, path, response.Status, reason)
	}
	return response.Body, nil
}

func call(method, path, body string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	response, err := send(ctx, method, path, body)
	if err != nil {
		return nil, err
	}
	defer response.Close()
	return io.ReadAll(response)
}

func exists(path string) error {
	_, err := call(http.MethodGet, path, "")
	return err
}

// Metadata is common to all objects.
type Metadata struct {
	Name, UID         string
	Labels            map[string]string
	Generation        int
	DeletionTimestamp string
}
