package backend

import "testing"

// scripts/sdk/go tests programs that contain the real SDK.
func TestHostsThatAblyGoWouldReplace(t *testing.T) {
	guard := hostGuard(func() bool { return true })
	for host, safe := range map[string]bool{
		"innkeeper": false, "[fd00:1:2:3:4:5:6:7]": false, "innkeeper.svc": true, "localhost": true, "[::1]": true, "10.0.0.1": true,
	} {
		urls := []string{"https://first.svc:8443", "https://" + host + ":8443"}
		if err, node := guard.check(urls), guard.choose(urls, 1); (err == nil) != safe || (node == 1) != safe {
			t.Errorf("%s: the check returns %v, and jobs get %s", host, err, urls[node])
		}
		if err := (&WorkConfig{Group: "g", URLs: urls}).complete(); err != nil {
			t.Errorf("a program without the SDK is refused: %v", err)
		}
	}
}

func TestLinkedFunctionsCoverTheProgram(t *testing.T) {
	if !linksFunction("runtime.main", "/proc.go") || !linksFunction("main.main", "_testmain.go") || linksFunction("runtime.main", "/other.go") {
		t.Error("the search misses the start or the end of the program, or ignores the file")
	}
}
