package auth

import (
	"fmt"

	"innkeeper/transport/errcode"
)

// SDKs send a token in base64, so its header is a third longer than these limits.
const (
	maxTokenBytes     = 45 << 10 // leaves 4 KiB of a node's 64 KiB for the other headers
	proxiedTokenBytes = 6100     // fits into a header line of 8 KiB, which is nginx's default limit
)

// compressAbove is the size of encoded resources up to which a token is not compressed.
// Larger ones are compressed inside the encryption, so only a key's holder can make a node decompress anything. The length reveals
// nothing, because the response to a token request includes the capability. Random names do not compress, but storing capabilities in
// the partition log instead would replicate each user's list to every node for up to a day.
const compressAbove = 1024

const shorterCapability = "name fewer channels, or match them with a wildcard such as team-7:*"

// seal returns the text of a token, unless it is too long.
func (k *Keys) seal(t *Token, key *Key) (string, *errcode.Error) {
	resources := t.resources()
	if len(resources) > maxResourceBytes {
		return "", k.refuseSize(t, key, "its capability", len(resources), maxResourceBytes)
	}
	if len(resources) > compressAbove {
		resources = append([]byte{compressedResources}, compress(resources)...)
	}
	text := t.text(key, resources)
	if len(text) > maxTokenBytes {
		return "", k.refuseSize(t, key, "it", len(text), maxTokenBytes)
	}
	if len(text) > proxiedTokenBytes {
		k.warn(key, t, "a token may be too long for proxies", fmt.Sprintf(
			"it has %d bytes, which need a header of more than 8 KB; raise the proxy's limit, %s", len(text), shorterCapability))
	}
	return text, nil
}

// refuseSize also warns, because the error goes to a client although the backend has chosen the capability.
func (k *Keys) refuseSize(t *Token, key *Key, subject string, size, limit int) *errcode.Error {
	const event = "a requested token is too long"
	detail := fmt.Sprintf("with %d resources, %s has %d bytes, and the limit is %d; %s", len(t.Capability.rules), subject, size, limit, shorterCapability)
	k.warn(key, t, event, detail)
	return errcode.Errorf(errcode.BadParamValue, "%s: %s", event, detail)
}

// TokenMemory estimates the bytes that an identity holds for the capability of its token. A key's capability is shared, so it does not count.
func (id *Identity) TokenMemory() int64 {
	if id.Token == nil || id.Token.Whole {
		return 0
	}
	size := id.Token.Capability.memory()
	if !id.Capability.equal(id.Token.Capability) {
		size += id.Capability.memory()
	}
	return size
}

func (c Capability) memory() (size int64) {
	const ruleBytes, segmentBytes = 64, 16
	for _, r := range c.rules {
		size += int64(ruleBytes + len(r.resource) + segmentBytes*len(r.segments))
	}
	return size
}
