package aws

import (
	"context"
	"net/http"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
)

// clusterSigner signs requests with the cluster's time. AWS refuses the signatures of a clock that is several minutes off.
type clusterSigner struct {
	signer *v4.Signer
	now    func() time.Time
}

func newClusterSigner(now func() time.Time) clusterSigner {
	if now == nil {
		now = time.Now
	}
	return clusterSigner{v4.NewSigner(), now}
}

// SignHTTP implements sts.HTTPSignerV4. It ignores the caller's time.
func (s clusterSigner) SignHTTP(ctx context.Context, c sdk.Credentials, r *http.Request, hash, service, region string, _ time.Time, options ...func(*v4.SignerOptions)) error {
	return s.signer.SignHTTP(ctx, c, r, hash, service, region, s.now(), options...)
}

// withLocalExpiry converts the expiry of credentials to the local clock, with which the SDK's cache compares it.
func (s clusterSigner) withLocalExpiry(provider sdk.CredentialsProvider) sdk.CredentialsProviderFunc {
	return func(ctx context.Context) (sdk.Credentials, error) {
		c, err := provider.Retrieve(ctx)
		c.Expires = time.Now().Add(c.Expires.Sub(s.now()))
		return c, err
	}
}

// withClusterExpiry renews the credentials in a cache of the SDK when they have expired by the cluster's time. The cache would keep them for
// as long as the local clock is behind.
func (s clusterSigner) withClusterExpiry(provider sdk.CredentialsProvider) sdk.CredentialsProviderFunc {
	return func(ctx context.Context) (sdk.Credentials, error) {
		c, err := provider.Retrieve(ctx)
		cache, cached := provider.(*sdk.CredentialsCache)
		if err != nil || !cached || !c.CanExpire || c.Expires.After(s.now()) {
			return c, err
		}
		cache.Invalidate()
		return cache.Retrieve(ctx)
	}
}
