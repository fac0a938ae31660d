package security

import (
	"fmt"
	"slices"
	"strings"

	"ringlog/meta"
)

// quotaKeys lists the keys that an operator can set.
var quotaKeys = []string{ProduceRate, FetchRate, RequestPercent, MutationRate, ConnectionRate}

// CheckQuotaKey comes before the value is read, because the key decides its unit.
func CheckQuotaKey(key string) error {
	if slices.Contains(quotaKeys, key) {
		return nil
	}
	if nearest, found := meta.Nearest(key, quotaKeys); found {
		return fmt.Errorf("there is no quota %.80q; did you mean %s?", key, nearest)
	}
	return fmt.Errorf("there is no quota %.80q; the quotas are %s", key, strings.Join(quotaKeys, ", "))
}
