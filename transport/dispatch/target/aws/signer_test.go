package aws

import (
	"context"
	"testing"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/aws"

	"innkeeper/transport/dispatch/target"
)

func TestSignaturesUseTheClusterTime(t *testing.T) {
	now := time.Now().UTC().Add(-20 * time.Minute)
	sts, stsCalls := serve(t, nil, "", reply{200, "", `<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>ASIAROLE</AccessKeyId>
		<SecretAccessKey>role-secret</SecretAccessKey><SessionToken>role-token</SessionToken>
		<Expiration>` + now.Add(15*time.Minute).Format(time.RFC3339) + `</Expiration></Credentials></AssumeRoleResult></AssumeRoleResponse>`}, reply{status: 500})
	d, calls := serve(t, &Lambda, "lambda://f", reply{status: 200})
	to := d.Open(t, func(c *target.Config) {
		c.Now = func() time.Time { return now }
		c.Settings.AWS.RoleARN, c.Settings.AWS.STSEndpoint = "arn:aws:iam::123456789012:role/r", sts.Config.Settings.AWS.Endpoint
	})
	if err := to.Send(t.Context(), records("a", "b")); err != nil { // the second request must reuse the credentials
		t.Fatal(err)
	}
	for _, r := range []request{stsCalls.request(0), calls.request(0)} {
		if got, want := r.Header.Get("X-Amz-Date"), now.Format("20060102T150405Z"); got != want {
			t.Errorf("%s is signed at %s, want %s", r.RequestURI, got, want)
		}
	}
}

func TestCachedCredentialsExpireByTheClusterTime(t *testing.T) {
	now, issued := time.Now().Add(20*time.Minute), 0
	provider := newClusterSigner(func() time.Time { return now }).withClusterExpiry(sdk.NewCredentialsCache(
		sdk.CredentialsProviderFunc(func(context.Context) (sdk.Credentials, error) {
			issued++
			return sdk.Credentials{AccessKeyID: "id", SecretAccessKey: "secret", CanExpire: true, Expires: now.Add(15 * time.Minute)}, nil
		})))
	for _, want := range []int{1, 1, 2} {
		c, err := provider.Retrieve(t.Context())
		if err != nil || !c.Expires.After(now) || issued != want {
			t.Errorf("credentials %d expire at %v (%v), want number %d, valid at %v", issued, c.Expires, err, want, now)
		}
		now = now.Add(10 * time.Minute)
	}
}
