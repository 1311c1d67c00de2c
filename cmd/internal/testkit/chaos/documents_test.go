package main

import "testing"

func TestJudgeDocument(t *testing.T) {
	for text, correct := range map[string]bool{"1 3 ": true, "1 3 2 ": true, "": false, "1 2 ": false, "3 1 ": false, "1 2 2 3 ": false} {
		if why := judgeDocument(text, []int{1, 3}); (why == "") != correct {
			t.Errorf("the verdict on %q is %q", text, why)
		}
	}
}
