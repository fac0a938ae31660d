package scale

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"ringlog/admin/drill/devcluster"
)

const inUseMetric = "ringlog_engine_shards_in_use"

// shardsInUse returns the most shards that one of the brokers has in use.
func shardsInUse(ctx context.Context, nodes []*devcluster.Node) (most int, err error) {
	for _, node := range nodes {
		err := get(ctx, fmt.Sprintf("http://%s/metrics", node.Admin), func(metrics io.Reader) error {
			count, err := parseInUse(metrics)
			most = max(most, count)
			return err
		})
		if err != nil {
			return 0, err
		}
	}
	return most, nil
}

func parseInUse(metrics io.Reader) (int, error) {
	lines := bufio.NewScanner(metrics)
	for lines.Scan() {
		if value, found := strings.CutPrefix(lines.Text(), inUseMetric+" "); found {
			return strconv.Atoi(value)
		}
	}
	return 0, cmp.Or(lines.Err(), fmt.Errorf("the broker has no metric %s", inUseMetric))
}
