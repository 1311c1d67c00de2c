package gatewaynode

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestRefusalHasTheFormOfControlErrors(t *testing.T) {
	w := httptest.NewRecorder()
	RefuseAdmin(func() []string { return []string{"core:8180"} })(w, httptest.NewRequest("GET", "/v1/apps", nil))
	type fields struct {
		Message          string
		Code, StatusCode int
	}
	var refusal struct {
		fields
		Error fields
	}
	if err := json.Unmarshal(w.Body.Bytes(), &refusal); err != nil {
		t.Fatal(err)
	}
	complete := refusal.Code == 40400 && refusal.StatusCode == 404 && strings.HasSuffix(refusal.Message, "core:8180")
	if !complete || refusal.fields != refusal.Error {
		t.Errorf("the refusal is %s", w.Body)
	}
}
