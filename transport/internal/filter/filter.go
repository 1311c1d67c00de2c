package filter

import (
	"encoding/base64"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"weak"

	"github.com/jmespath-community/go-jmespath/pkg/parsing"
)

// MaxBytes is the longest expression that is accepted.
const MaxBytes = 1536

// Filter is a compiled expression. Equal expressions share one Filter. It is immutable and safe for concurrent use.
type Filter struct {
	text string
	eval eval
}

// String is the expression as it was written.
func (f *Filter) String() string { return f.text }

// Matches says whether a message passes the filter: the expression is neither null, false nor empty.
func (f *Filter) Matches(s *Subject) bool { return truthy(f.eval(s)) }

// Decode compiles an expression in base64, as channel names have it. Padding is optional, and so is the URL alphabet.
func Decode(text string) (*Filter, error) {
	bare := strings.TrimRight(text, "=")
	expression, err := base64.RawStdEncoding.DecodeString(bare)
	if err != nil {
		if expression, err = base64.RawURLEncoding.DecodeString(bare); err != nil {
			return nil, fmt.Errorf("%.60q is not base64", text)
		}
	}
	return Compile(string(expression))
}

// shared holds the filters in use by their text.
var shared = struct {
	sync.Mutex
	byText map[string]weak.Pointer[Filter]
}{byText: map[string]weak.Pointer[Filter]{}}

// Compile parses an expression and checks that it can be evaluated. The error says what is wrong with it.
func Compile(text string) (*Filter, error) {
	if f := lookup(text); f != nil {
		return f, nil
	}
	if len(text) > MaxBytes {
		return nil, fmt.Errorf("the expression has %d bytes, the limit is %d", len(text), MaxBytes)
	}
	tree, err := parse(text)
	if err != nil {
		return nil, fmt.Errorf("%q: %w", text, err)
	}
	e, err := compile(&tree)
	if err != nil {
		return nil, fmt.Errorf("%q: %w", text, err)
	}
	return intern(&Filter{text: text, eval: e}), nil
}

func lookup(text string) *Filter {
	shared.Lock()
	defer shared.Unlock()
	return shared.byText[text].Value()
}

// intern makes f the filter of its text, unless there is one already.
func intern(f *Filter) *Filter {
	shared.Lock()
	defer shared.Unlock()
	if other := shared.byText[f.text].Value(); other != nil {
		return other
	}
	shared.byText[f.text] = weak.Make(f)
	runtime.AddCleanup(f, func(text string) {
		shared.Lock()
		defer shared.Unlock()
		if shared.byText[text].Value() == nil { // else it was compiled again meanwhile
			delete(shared.byText, text)
		}
	}, f.text)
	return f
}

// parse guards against a parser that was written for trusted expressions.
func parse(text string) (tree parsing.ASTNode, err error) {
	defer func() {
		if recover() != nil {
			err = errors.New("the expression cannot be parsed")
		}
	}()
	tree, err = parsing.NewParser().Parse(text)
	var syntax parsing.SyntaxError
	if errors.As(err, &syntax) {
		err = fmt.Errorf("%s at character %d", strings.TrimPrefix(syntax.Error(), "SyntaxError: "), syntax.Offset+1)
	}
	return tree, err
}
