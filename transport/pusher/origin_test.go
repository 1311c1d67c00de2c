package pusher

import "testing"

func TestAllowedOrigins(t *testing.T) {
	allowed := []string{"Shop.example", "*.apps.example", "https://secure.example/", "localhost:5173"}
	for origin, want := range map[string]bool{
		"https://shop.example": true, "http://SHOP.example:8000": true, "https://a.b.apps.example": true, "https://secure.example": true,
		"http://localhost:5173": true, "http://localhost:5174": false, "http://secure.example": false, "https://apps.example": false,
		"https://shop.example.org": false, "https://other.example/a.apps.example": false, "https://shop.example@other.example": false,
		"null": false, "": false,
	} {
		if err := checkOrigin(allowed, origin); (err == nil) != want {
			t.Errorf("%q: %v, want allowed %v", origin, err, want)
		}
	}
	if checkOrigin(nil, "") != nil || checkOrigin([]string{"a", "*"}, "") != nil {
		t.Error("a request without an origin is refused although all are allowed")
	}
}
