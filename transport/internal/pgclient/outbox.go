package pgclient

import (
	"fmt"
	"regexp"
)

// MaxOutboxBatch bounds the rows that one query reads from an outbox.
const MaxOutboxBatch = 10_000

const identifier = `(?:[\pL_][\pL\pN_$]*|"(?:[^"\x00]|"")+")`

var tableForm = regexp.MustCompile(`^` + identifier + `(?:\.` + identifier + `){0,2}$`)

// CheckTable reports whether a name can be placed in a statement. As in SQL, a name without quotes is folded to lower case.
func CheckTable(name string) error {
	if !tableForm.MatchString(name) {
		return fmt.Errorf(`%q is not a table name; it must look like outbox, app.outbox or "Outbox"`, name)
	}
	return nil
}
