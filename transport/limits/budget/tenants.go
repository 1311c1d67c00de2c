package budget

import "iter"

// tenants says which apps compete for memory as one group.
type tenants struct {
	// of returns the group of an app: its account, or the app itself if all are in one account. It is nil if there is only one app.
	of        func(app string) string
	byAccount bool // the groups are accounts
}

func tenantsOf(apps iter.Seq[string], accountOf func(app string) string) (t tenants) {
	first := ""
	for app := range apps {
		switch account := accountOf(app); {
		case first == "":
			first = account
		case account != first:
			return tenants{accountOf, true}
		default:
			t.of = func(app string) string { return app }
		}
	}
	return t
}

// tenantIndex numbers the groups of the apps that hold memory, so that a plan can add them up in a slice. It is immutable. Plans share it until
// an app joins or moves.
type tenantIndex struct {
	tenants
	ofApp, ofGroup map[string]int
}

func newTenantIndex(t tenants, holders ...map[string]int64) *tenantIndex {
	x := &tenantIndex{tenants: t, ofApp: make(map[string]int, len(holders[0])), ofGroup: map[string]int{}}
	for _, apps := range holders {
		for app := range apps {
			if _, known := x.ofApp[app]; known {
				continue
			}
			group := t.of(app)
			i, known := x.ofGroup[group]
			if !known {
				i = len(x.ofGroup)
				x.ofGroup[group] = i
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

// find returns the number of an app's group, or false if none of its apps is in the index. x may be nil.
func (x *tenantIndex) find(app string) (i int, ok bool) {
	if x == nil {
		return 0, false
	}
	if i, ok = x.ofApp[app]; !ok {
		i, ok = x.ofGroup[x.of(app)]
	}
	return i, ok
}
