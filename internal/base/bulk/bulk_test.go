package bulk

import (
	"context"
	"io"
	"slices"
	"strconv"
	"testing"
)

func TestMapSplitsAndMerges(t *testing.T) {
	var names []string
	for i := range 2*NamesMax + 1 {
		names = append(names, strconv.Itoa(i))
	}
	var sizes []int
	all, err := Map(t.Context(), names, func(_ context.Context, part ...string) (map[string]bool, error) {
		sizes = append(sizes, len(part))
		if len(sizes) == 3 {
			return nil, io.EOF
		}
		results := map[string]bool{}
		for _, name := range part {
			results[name] = true
		}
		return results, nil
	})
	if err != io.EOF || len(all) != 2*NamesMax || !slices.Equal(sizes, []int{NamesMax, NamesMax, 1}) {
		t.Errorf("%d results from requests of %v names, error %v", len(all), sizes, err)
	}
}
