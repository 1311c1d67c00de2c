package filter

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/jmespath-community/go-jmespath/pkg/parsing"

	"innkeeper/actor/std/plural"
)

// function is one of JMESPath's functions that make no value larger than what they are given. It gets nil for what is
// absent and gives nil for arguments that it is not defined for.
type function struct {
	args int // how many it takes; 0: one or more
	call func(args []any) any
}

var functions = map[string]function{
	"contains":    {2, contains},
	"starts_with": {2, func(a []any) any { return ofTexts(a, strings.HasPrefix) }},
	"ends_with":   {2, func(a []any) any { return ofTexts(a, strings.HasSuffix) }},
	"length":      {1, length},
	"abs":         {1, func(a []any) any { return ofNumber(a, math.Abs) }},
	"ceil":        {1, func(a []any) any { return ofNumber(a, math.Ceil) }},
	"floor":       {1, func(a []any) any { return ofNumber(a, math.Floor) }},
	"not_null":    {0, notNull},
	"to_number":   {1, toNumber},
	"to_string":   {1, toString},
	"type":        {1, typeOf},
}

func call(n *parsing.ASTNode) (eval, error) {
	name := n.Value.(string)
	f, ok := functions[name]
	switch {
	case !ok:
		return nil, fmt.Errorf("there is no function %q in filters; there are %s", name, strings.Join(slices.Sorted(maps.Keys(functions)), ", "))
	case f.args > 0 && len(n.Children) != f.args, len(n.Children) == 0:
		return nil, fmt.Errorf("%s takes %s, not %d", name, plural.Count(max(f.args, 1), "argument"), len(n.Children))
	}
	args := make([]eval, len(n.Children))
	for i := range n.Children {
		var err error
		if args[i], err = compile(&n.Children[i]); err != nil {
			return nil, err
		}
	}
	return func(s *Subject) any {
		values := make([]any, len(args))
		for i, arg := range args {
			values[i] = arg(s)
		}
		return f.call(values)
	}, nil
}

func contains(a []any) any {
	switch in := a[0].(type) {
	case string:
		return ofTexts(a, strings.Contains)
	case []any:
		return slices.ContainsFunc(in, func(v any) bool { return equal(v, a[1]) })
	}
	return nil
}

func ofTexts(a []any, f func(s, part string) bool) any {
	s, ok := a[0].(string)
	part, also := a[1].(string)
	if !ok || !also {
		return nil
	}
	return f(s, part)
}

func ofNumber(a []any, f func(float64) float64) any {
	if n, ok := a[0].(float64); ok {
		return f(n)
	}
	return nil
}

func length(a []any) any {
	switch v := a[0].(type) {
	case string:
		return float64(utf8.RuneCountInString(v))
	case []any:
		return float64(len(v))
	}
	return nil
}

func notNull(a []any) any {
	for _, v := range a {
		if v != nil {
			return v
		}
	}
	return nil
}

func toNumber(a []any) any {
	switch v := a[0].(type) {
	case float64:
		return v
	case string:
		if n, err := strconv.ParseFloat(v, 64); err == nil {
			return n
		}
	}
	return nil
}

// toString gives a value's JSON text, and a string itself.
func toString(a []any) any {
	switch v := a[0].(type) {
	case nil:
		return "null"
	case string:
		return v
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	case bool:
		return strconv.FormatBool(v)
	}
	return nil
}

func typeOf(a []any) any {
	switch a[0].(type) {
	case nil:
		return "null"
	case string:
		return "string"
	case float64:
		return "number"
	case bool:
		return "boolean"
	}
	return "array"
}
