package filter

import (
	"errors"
	"fmt"
	"slices"

	"github.com/jmespath-community/go-jmespath/pkg/parsing"
)

// eval computes one node for a message. Values are nil, bool, float64 and string, and []any for literals.
type eval func(*Subject) any

// truthy is JMESPath's idea of true.
func truthy(v any) bool {
	switch v := v.(type) {
	case nil:
		return false
	case bool:
		return v
	case string:
		return v != ""
	case []any:
		return len(v) > 0
	}
	return true
}

// equal compares two values. Arrays come from literals only and are looked into by contains alone.
func equal(a, b any) bool {
	switch a := a.(type) {
	case nil:
		return b == nil
	case bool:
		b, ok := b.(bool)
		return ok && a == b
	case float64:
		b, ok := b.(float64)
		return ok && a == b
	case string:
		b, ok := b.(string)
		return ok && a == b
	}
	return false
}

var errField = errors.New("a filter can use name, clientId and headers.NAME")

// compile turns a syntax tree into a function. It refuses whatever could make values larger than the message.
func compile(n *parsing.ASTNode) (eval, error) {
	switch n.NodeType {
	case parsing.ASTField:
		return field(n.Value.(string))
	case parsing.ASTSubexpression:
		return header(n)
	case parsing.ASTLiteral:
		return literal(n.Value)
	case parsing.ASTComparator:
		return comparison(n)
	case parsing.ASTNotExpression:
		of, err := compile(&n.Children[0])
		return func(s *Subject) any { return !truthy(of(s)) }, err
	case parsing.ASTAndExpression, parsing.ASTOrExpression:
		left, err := compile(&n.Children[0])
		if err != nil {
			return nil, err
		}
		right, err := compile(&n.Children[1])
		first := n.NodeType == parsing.ASTOrExpression // the value of the left side at which it decides
		return func(s *Subject) any {
			if v := left(s); truthy(v) == first {
				return v
			}
			return right(s)
		}, err
	case parsing.ASTFunctionExpression:
		return call(n)
	case parsing.ASTArithmeticExpression, parsing.ASTArithmeticUnaryExpression:
		return nil, errors.New("arithmetic is not supported; a header with other characters than letters, digits and _ in its name is " +
			"written in quotes: headers.\"content-type\"")
	}
	return nil, errors.New("a filter can have comparisons, &&, ||, !, parentheses and functions; projections, pipes, indexes " +
		"and selections are not supported")
}

func field(name string) (eval, error) {
	switch name {
	case "name":
		return func(s *Subject) any { return text(s.Name) }, nil
	case "clientId":
		return func(s *Subject) any { return text(s.ClientID) }, nil
	case "headers":
		return nil, fmt.Errorf("headers must be followed by a header's name: %w", errField)
	}
	return nil, fmt.Errorf("there is no field %q: %w (text is written as '%s')", name, errField, name)
}

// header compiles headers.NAME.
func header(n *parsing.ASTNode) (eval, error) {
	of, name := &n.Children[0], &n.Children[1]
	if of.NodeType == parsing.ASTNotExpression { // in JMESPath ! binds closer than a dot; nobody means (!headers).NAME
		plain, err := header(&parsing.ASTNode{Children: []parsing.ASTNode{of.Children[0], *name}})
		return func(s *Subject) any { return !truthy(plain(s)) }, err
	}
	if of.NodeType != parsing.ASTField || name.NodeType != parsing.ASTField || of.Value != "headers" {
		return nil, fmt.Errorf("headers are flat and no other field has parts: %w", errField)
	}
	key := name.Value.(string)
	return func(s *Subject) any { return s.header(key) }, nil
}

func literal(v any) (eval, error) {
	scalar := func(v any) bool {
		switch v.(type) {
		case nil, bool, float64, string:
			return true
		}
		return false
	}
	if list, ok := v.([]any); !scalar(v) && (!ok || slices.ContainsFunc(list, func(v any) bool { return !scalar(v) })) {
		return nil, errors.New("a literal must be text, a number, true, false, null, or an array of these")
	}
	return func(*Subject) any { return v }, nil
}

func comparison(n *parsing.ASTNode) (eval, error) {
	left, err := compile(&n.Children[0])
	if err != nil {
		return nil, err
	}
	right, err := compile(&n.Children[1])
	if err != nil {
		return nil, err
	}
	var order func(a, b float64) bool
	switch n.Value {
	case parsing.TOKEQ:
		return func(s *Subject) any { return equal(left(s), right(s)) }, nil
	case parsing.TOKNE:
		return func(s *Subject) any { return !equal(left(s), right(s)) }, nil
	case parsing.TOKLT:
		order = func(a, b float64) bool { return a < b }
	case parsing.TOKLTE:
		order = func(a, b float64) bool { return a <= b }
	case parsing.TOKGT:
		order = func(a, b float64) bool { return a > b }
	case parsing.TOKGTE:
		order = func(a, b float64) bool { return a >= b }
	default:
		return nil, errors.New("unknown comparison")
	}
	return func(s *Subject) any { // only numbers have an order
		a, isA := left(s).(float64)
		b, isB := right(s).(float64)
		if !isA || !isB {
			return nil
		}
		return order(a, b)
	}, nil
}
