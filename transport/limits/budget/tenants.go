package budget

import "iter"

// tenants summarizes the apps of the cluster.
type tenants struct {
	apps            int
	severalAccounts bool // otherwise the apps compete for memory as if each had its own account
}

func tenantsOf(apps iter.Seq[string], accountOf func(app string) string) (t tenants) {
	first := ""
	for app := range apps {
		if t.apps++; t.apps == 1 {
			first = accountOf(app)
		} else if !t.severalAccounts {
			t.severalAccounts = accountOf(app) != first
		}
	}
	return t
}

// tenantIndex numbers the accounts of the apps that hold memory, so that a plan can add them up in a slice. It is immutable. Plans share it until
// an app joins or moves.
type tenantIndex struct {
	tenants
	accountOf        func(app string) string
	ofApp, ofAccount map[string]int
}

func newTenantIndex(t tenants, accountOf func(app string) string, holders ...map[string]int64) *tenantIndex {
	x := &tenantIndex{tenants: t, accountOf: accountOf, ofApp: make(map[string]int, len(holders[0])), ofAccount: map[string]int{}}
	for _, apps := range holders {
		for app := range apps {
			if _, known := x.ofApp[app]; known {
				continue
			}
			account := accountOf(app)
			i, known := x.ofAccount[account]
			if !known {
				i = len(x.ofAccount)
				x.ofAccount[account] = i
			}
			x.ofApp[app] = i
		}
	}
	return x
}

// fits reports whether the index has all these apps, and not many more.
func (x *tenantIndex) fits(holders ...map[string]int64) bool {
	count := 0
	for _, apps := range holders {
		count += len(apps)
		for app := range apps {
			if _, known := x.ofApp[app]; !known {
				return false
			}
		}
	}
	return len(x.ofApp) <= 2*count
}

// sharedAccount returns the number of the account whose memory an app shares. It returns false if the app competes alone, or if its account
// holds nothing. x may be nil.
func (x *tenantIndex) sharedAccount(app string) (i int, ok bool) {
	if x == nil || !x.severalAccounts {
		return 0, false
	}
	if i, ok = x.ofApp[app]; !ok {
		i, ok = x.ofAccount[x.accountOf(app)]
	}
	return i, ok
}
