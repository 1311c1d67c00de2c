package settings

import "testing"

func TestOrigins(t *testing.T) {
	origins, err := CompileOrigins([]string{"https://*.Example.com", "http://localhost:{3000,808?}", "https://node[1-3].test"})
	if err != nil {
		t.Fatal(err)
	}
	for origin, want := range map[string]bool{
		"": true, "https://a.b.example.com": true, "https://example.com": false, "https://a.example.com.evil": false, "https://a.examplexcom": false,
		"http://localhost:3000": true, "http://localhost:8081": true, "http://localhost:30001": false, "https://node2.test": true, "https://node4.test": false,
	} {
		if origins.Allows(origin) != want {
			t.Errorf("%q: want %v", origin, want)
		}
	}
	if _, err := CompileOrigins([]string{"https://{a"}); err == nil {
		t.Error("an unbalanced pattern was accepted")
	}
}
