package aws

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	sdkconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"innkeeper/transport/dispatch/target"
	"innkeeper/transport/egress"
	"innkeeper/transport/web/httpclient"
)

// refreshMargin is how long before their expiry temporary credentials are renewed.
const refreshMargin = time.Minute

// chainTimeout limits one request of the default chain. The SDK runs those without the deadline of the request that needs them.
const chainTimeout = 10 * time.Second

// credentialSource creates its provider on first use, because the default chain reads files.
type credentialSource struct {
	settings *target.AWS
	dial     target.DialFunc
	http     *http.Client // for STS
	signer   clusterSigner

	mu       sync.Mutex
	provider sdk.CredentialsProvider
}

func (s *credentialSource) retrieve(ctx context.Context) (sdk.Credentials, error) {
	provider, err := s.load(ctx)
	if err != nil {
		return sdk.Credentials{}, err
	}
	return provider.Retrieve(ctx)
}

func (s *credentialSource) load(ctx context.Context) (sdk.CredentialsProvider, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.provider != nil {
		return s.provider, nil
	}
	a := s.settings
	refreshEarly := func(o *sdk.CredentialsCacheOptions) { o.ExpiryWindow = refreshMargin }
	var provider sdk.CredentialsProvider = credentials.NewStaticCredentialsProvider(a.AccessKeyID, a.SecretAccessKey, a.SessionToken)
	if a.DefaultCredentials {
		loaded, err := sdkconfig.LoadDefaultConfig(ctx,
			sdkconfig.WithRegion(a.Region), sdkconfig.WithCredentialsCacheOptions(refreshEarly), sdkconfig.WithHTTPClient(s.chainClient()))
		if err != nil {
			return nil, err
		}
		provider = s.signer.withClusterExpiry(loaded.Credentials)
	}
	if a.RoleARN != "" {
		options := sts.Options{Region: a.Region, Credentials: provider, HTTPClient: s.http, HTTPSignerV4: s.signer, Retryer: sdk.NopRetryer{}}
		if a.STSEndpoint != "" {
			options.BaseEndpoint = &a.STSEndpoint
		}
		role := stscreds.NewAssumeRoleProvider(sts.New(options), a.RoleARN, func(o *stscreds.AssumeRoleOptions) {
			o.RoleSessionName = "innkeeper"
			if a.ExternalID != "" {
				o.ExternalID = &a.ExternalID
			}
		})
		// With the provider's own type, the cache would keep returning expired credentials for a minute or more after a failed refresh.
		provider = sdk.NewCredentialsCache(s.signer.withLocalExpiry(role), refreshEarly)
	}
	s.provider = provider
	return provider, nil
}

// chainClient returns the client of the default chain, whose endpoints come from the node's environment. It must be the SDK's own type,
// which the SDK extends with AWS_CA_BUNDLE.
func (s *credentialSource) chainClient() *awshttp.BuildableClient {
	return awshttp.NewBuildableClient().WithTimeout(chainTimeout).WithTransportOptions(func(t *http.Transport) {
		t.DialContext, t.DisableKeepAlives = httpclient.TCP(egress.Trusted(s.dial)), true // the next request comes in an hour
	})
}

func checkCredentials(s *target.AWS, p *target.Problems) {
	switch {
	case s.DefaultCredentials:
		if s.AccessKeyID+s.SecretAccessKey+s.SessionToken != "" {
			p.Add("aws.default_credentials", "cannot be combined with fixed keys; remove one or the other")
		}
	case s.AccessKeyID == "":
		p.Add("aws.access_key_id", "is missing; set it and secret_access_key, or set default_credentials: true to use the node's own AWS identity")
	case s.SecretAccessKey == "":
		p.Add("aws.secret_access_key", "is missing; access_key_id needs the secret that belongs to it")
	}
	if s.RoleARN != "" && (!strings.HasPrefix(s.RoleARN, "arn:") || !strings.Contains(s.RoleARN, ":role/")) {
		p.Add("aws.role_arn", "%q is not the ARN of a role; it must look like arn:aws:iam::123456789012:role/innkeeper", s.RoleARN)
	}
	if s.RoleARN == "" && s.ExternalID+s.STSEndpoint != "" {
		p.Add("aws.role_arn", "is missing; external_id and sts_endpoint apply only when a role is assumed")
	}
}
