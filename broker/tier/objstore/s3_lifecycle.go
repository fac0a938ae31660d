package objstore

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/lifecycle"
)

// lifecycleRule has all transitions of a rule. The SDK's type keeps only the last, so readLifecycle parses a copy of the response.
type lifecycleRule struct {
	lifecycle.Rule
	Transitions []lifecycle.Transition `xml:"Transition"`
}

// lifecycleCopyKey is the context key of the *bytes.Buffer that gets that copy.
type lifecycleCopyKey struct{}

func (s *s3) readLifecycle(ctx context.Context) ([]lifecycleRule, error) {
	var configuration struct {
		Rules []lifecycleRule `xml:"Rule"`
	}
	err := s.call(ctx, func(ctx context.Context, core *minio.Core) error {
		var body bytes.Buffer
		if _, err := core.GetBucketLifecycle(context.WithValue(ctx, lifecycleCopyKey{}, &body), s.bucket); err != nil {
			return unless("NoSuchLifecycleConfiguration", err)
		}
		return xml.Unmarshal(body.Bytes(), &configuration)
	})
	return configuration.Rules, err
}

// copyLifecycle makes the response to readLifecycle fill its buffer while the SDK reads it.
func copyLifecycle(request *http.Request, response *http.Response) {
	body, wanted := request.Context().Value(lifecycleCopyKey{}).(*bytes.Buffer)
	if wanted && request.URL.Query().Has("lifecycle") && response.StatusCode == http.StatusOK {
		body.Reset()
		response.Body = struct {
			io.Reader
			io.Closer
		}{io.TeeReader(response.Body, body), response.Body}
	}
}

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
	rules, err := s.readLifecycle(ctx)
	if slices.ContainsFunc(rules, func(rule lifecycleRule) bool { return rule.Status == "" }) {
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
func lifecycleWarnings(rules []lifecycleRule, versioned bool, prefix string) (warnings []string) {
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
		if !rule.Expiration.IsDaysNull() || !rule.Expiration.IsDateNull() || !rule.AllVersionsExpiration.IsNull() {
			warnings = append(warnings, fmt.Sprintf("lifecycle rule %q expires current objects under %s, which loses records; use retention.ms instead", rule.ID, prefix))
		}
		for _, transition := range rule.Transitions {
			if class := transition.StorageClass; class == "GLACIER" || class == "DEEP_ARCHIVE" {
				warnings = append(warnings, fmt.Sprintf("lifecycle rule %q moves current objects under %s to %s, where brokers cannot read them", rule.ID, prefix, class))
			}
		}
	}
	if !erased {
		warnings = append(warnings, fmt.Sprintf("the bucket keeps versions, and no lifecycle rule expires all noncurrent versions under %s: "+
			"deleted records are never erased; add a NoncurrentVersionExpiration rule without NewerNoncurrentVersions", prefix))
	}
	return warnings
}
