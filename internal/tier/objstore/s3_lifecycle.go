package objstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/lifecycle"
)

// Warnings implements Auditor.
func (s *s3) Warnings(ctx context.Context, prefix string) []string {
	// Without the permission to ask, the version ids in earlier responses tell.
	versioned := s.sawVersions.Load()
	_ = s.call(ctx, func(ctx context.Context, core *minio.Core) error {
		versioning, err := core.GetBucketVersioning(ctx, s.bucket)
		if err == nil {
			versioned = versioning.Enabled() || versioning.Suspended()
		}
		return err
	})
	var rules []lifecycle.Rule
	err := s.call(ctx, func(ctx context.Context, core *minio.Core) error {
		configuration, err := core.GetBucketLifecycle(ctx, s.bucket)
		if err == nil {
			rules = configuration.Rules
		}
		return unless("NoSuchLifecycleConfiguration", err)
	})
	if slices.ContainsFunc(rules, func(rule lifecycle.Rule) bool { return rule.Status == "" }) {
		err = errors.New("they are not in Amazon's format")
	}
	switch {
	case err == nil:
		return lifecycleWarnings(rules, versioned, s.prefix+prefix)
	case versioned:
		return []string{fmt.Sprintf("the bucket keeps versions, and its lifecycle rules cannot be read (%v): unless a rule expires noncurrent versions under %s, "+
			"deleted records are never erased; allow s3:GetLifecycleConfiguration to have this checked", err, s.prefix+prefix)}
	}
	return nil
}

// lifecycleWarnings checks that the rules erase deleted objects below prefix, and leave the others alone.
func lifecycleWarnings(rules []lifecycle.Rule, versioned bool, prefix string) (warnings []string) {
	erased := !versioned
	for _, rule := range rules {
		filter := rule.RuleFilter
		rulePrefix := rule.Prefix + filter.Prefix + filter.And.Prefix // at most one is set
		covers := strings.HasPrefix(prefix, rulePrefix)
		if rule.Status != "Enabled" || !filter.Tag.IsEmpty() || len(filter.And.Tags) > 0 || !covers && !strings.HasPrefix(rulePrefix, prefix) {
			continue // Ringlog sets no tags
		}
		anySize := filter.ObjectSizeLessThan+filter.ObjectSizeGreaterThan+filter.And.ObjectSizeLessThan+filter.And.ObjectSizeGreaterThan == 0
		// Each key has one version, so a rule that keeps the newest noncurrent ones keeps all.
		if old := rule.NoncurrentVersionExpiration; covers && anySize && old.NoncurrentDays > 0 && old.NewerNoncurrentVersions == 0 {
			erased = true
		}
		if !rule.Expiration.IsDaysNull() || !rule.Expiration.IsDateNull() {
			warnings = append(warnings, fmt.Sprintf("lifecycle rule %q expires current objects under %s, which loses records; use retention.ms instead", rule.ID, prefix))
		}
		if class := rule.Transition.StorageClass; class == "GLACIER" || class == "DEEP_ARCHIVE" {
			warnings = append(warnings, fmt.Sprintf("lifecycle rule %q moves current objects under %s to %s, where brokers cannot read them", rule.ID, prefix, class))
		}
	}
	if !erased {
		warnings = append(warnings, fmt.Sprintf("the bucket keeps versions, and no lifecycle rule expires all noncurrent versions under %s: "+
			"deleted records are never erased; add a NoncurrentVersionExpiration rule without NewerNoncurrentVersions", prefix))
	}
	return warnings
}
