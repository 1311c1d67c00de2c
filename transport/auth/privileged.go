package auth

import (
	"innkeeper/channel/frame"
	"innkeeper/transport/errcode"
)

// MayPrivilege refuses messages for a channel that ask for privileges, in extras.privileged, unless the capability has the
// operation privileged-headers there (40160). Extras without that key cost a search of their bytes.
func (i Identity) MayPrivilege(messages []frame.Message, resource string) *errcode.Error {
	for n := range messages {
		if err := i.mayPrivilege(messages[n].Extras, resource); err != nil {
			return err
		}
	}
	return nil
}

// MayPrivilegeMembers is MayPrivilege for members of a presence set.
func (i Identity) MayPrivilegeMembers(members []frame.Member, resource string) *errcode.Error {
	for n := range members {
		if err := i.mayPrivilege(members[n].Extras, resource); err != nil {
			return err
		}
	}
	return nil
}

func (i Identity) mayPrivilege(extras []byte, resource string) *errcode.Error {
	if len(extras) == 0 || !frame.ClaimsPrivilege(extras) || i.Capability.Allows(resource, PrivilegedHeaders) {
		return nil
	}
	return Denied(PrivilegedHeaders, resource)
}
