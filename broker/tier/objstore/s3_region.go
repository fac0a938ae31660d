package objstore

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// regionErrors are the codes with which servers reject a request that is signed for another region.
var regionErrors = []string{"AuthorizationHeaderMalformed", "IllegalLocationConstraintException", "InvalidRegion",
	"InvalidRegionName", "PermanentRedirect", "SignatureDoesNotMatch", "TemporaryRedirect"}

// regionalClient signs for one region. With a region, the SDK does not call GetBucketLocation,
// which needs a permission of its own.
type regionalClient struct {
	*minio.Core
	region string
}

// firstRegion returns the region to start with. It is fixed if Ringlog's own settings name it. The
// environment usually names the region of the host, so the server may correct that.
func firstRegion(config Config, endpoint *url.URL) (region string, fixed bool) {
	configured := cmp.Or(config.Region, s3utils.GetRegionFromURL(*endpoint))
	return cmp.Or(configured, os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), "us-east-1"), configured != ""
}

func (s *s3) newClient(region string) (*regionalClient, error) {
	options := s.options
	options.Region = region
	core, err := minio.NewCore(s.host, &options)
	if err != nil {
		return nil, err
	}
	// By default the SDK replaces each of Amazon's hosts with its dual-stack one, which a VPC endpoint may not cover.
	core.SetS3EnableDualstack(strings.Contains(s.host, "dualstack."))
	return &regionalClient{core, region}, nil
}

// inRegion runs do, and once more if the server says that the bucket is in another region.
func (s *s3) inRegion(ctx context.Context, do func(*minio.Core) error) error {
	client := s.client.Load()
	err := do(client.Core)
	region := s.regionAfter(ctx, client, minio.ToErrorResponse(err))
	if region == "" || region == client.region {
		return err
	}
	if s.fixedRegion {
		return fmt.Errorf("the bucket is in region %q, not %q; correct ringlog.remote.region or ringlog.remote.endpoint: %w", region, client.region, err)
	}
	if client, err = s.newClient(region); err != nil {
		return err
	}
	s.client.Store(client)
	return do(client.Core)
}

// regionAfter returns the bucket's region if a rejection may be due to it, and the server tells.
func (s *s3) regionAfter(ctx context.Context, client *regionalClient, rejection minio.ErrorResponse) string {
	switch {
	case rejection.StatusCode == http.StatusNotFound:
		return ""
	case rejection.Region != "", s.fixedRegion:
		return rejection.Region
	case !slices.Contains(regionErrors, rejection.Code):
		return ""
	}
	if _, err := client.BucketExists(ctx, s.bucket); minio.ToErrorResponse(err).Region != "" {
		return minio.ToErrorResponse(err).Region
	}
	asking, err := s.newClient("")
	if err != nil {
		return ""
	}
	region, _ := asking.GetBucketLocation(ctx, s.bucket) // the caller reports the first error
	return region
}
