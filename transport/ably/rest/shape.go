package rest

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
)

// shapeParams are the parameters that reduce the body of a reply, or give it another form: fields keeps some of an object's
// fields, flatten makes one object with long keys of everything, select does so with what a path matches.
var shapeParams = []string{"fields", "flatten", "select"}

// shaped is a body as these parameters ask for it. They are for people and scripts, and for JSON only.
func (c *call) shaped(body []byte) ([]byte, *errcode.Error) {
	fields, path, flat := c.query.Get("fields"), c.query.Get("select"), c.query.Get("flatten") == "true"
	if fields == "" && path == "" && !flat || c.format != wire.JSON {
		return body, nil
	}
	var v any
	d := json.NewDecoder(bytes.NewReader(body))
	d.UseNumber()
	if d.Decode(&v) != nil { // a reply without a body
		return body, nil
	}
	if fields != "" {
		paths := strings.Split(fields, ",")
		slices.Sort(paths)
		v = project(v, paths, 0)
	}
	if path != "" || flat {
		f := flattened{values: map[string]any{}, room: pathsLeast + pathsShare*len(body)}
		if path != "" {
			f.pick("", v, strings.Split(path, "."))
		} else {
			f.all("", v)
		}
		if f.room < 0 {
			return nil, errcode.Errorf(errcode.BadParamValue,
				"the flattened response would be too large because its keys are long; use fields or a smaller limit, or omit flatten and select")
		}
		v = f.values
	}
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	if e.Encode(v) != nil {
		return body, nil
	}
	return bytes.TrimSuffix(out.Bytes(), []byte("\n")), nil
}

// project keeps what paths lead to, in each element of an array. The paths are sorted, and their first bytes, up to at, lead to
// v. Keys may have dots themselves, as those of statistics do.
func project(v any, paths []string, at int) any {
	find := func(text string) (int, bool) {
		return slices.BinarySearchFunc(paths, text, func(path, text string) int { return strings.Compare(path[at:], text) })
	}
	switch v := v.(type) {
	case []any:
		for i := range v {
			v[i] = project(v[i], paths, at)
		}
	case map[string]any:
		for key, value := range v {
			if _, whole := find(key); whole {
				continue
			}
			first, _ := find(key + ".")
			end, _ := find(key + "/") // the character after the dot
			if first == end {
				delete(v, key)
				continue
			}
			v[key] = project(value, paths[first:end], at+len(key)+1)
		}
	}
	return v
}

// below calls do with all that an object or an array has, and says whether v is one.
func below(v any, do func(key string, value any)) bool {
	switch v := v.(type) {
	case []any:
		for i := range v {
			do(strconv.Itoa(i), v[i])
		}
	case map[string]any:
		for key, value := range v {
			do(key, value)
		}
	default:
		return false
	}
	return true
}

// A flattened reply repeats the keys of an object for each value in it. Messages may have long keys with many values, whose
// reply would take thousands of times their size. So the paths may take pathsLeast bytes and pathsShare for each of the body.
const pathsLeast, pathsShare = 1 << 20, 8

// flattened is a single object with values from all depths, by path.
type flattened struct {
	values map[string]any
	room   int // bytes left for paths; negative: they took too many, and values are missing
}

// below calls do for all that an object or an array has, and says whether v is one.
func (f *flattened) below(prefix string, v any, do func(key, path string, value any)) bool {
	return below(v, func(key string, value any) {
		if f.room -= len(prefix) + len(key) + 1; f.room >= 0 {
			do(key, prefix+key+".", value)
		}
	})
}

// all takes all values within v.
func (f *flattened) all(prefix string, v any) {
	if !f.below(prefix, v, func(_, path string, value any) { f.all(path, value) }) {
		f.values[strings.TrimSuffix(prefix, ".")] = v
	}
}

// pick takes what a path matches; * matches any key.
func (f *flattened) pick(prefix string, v any, path []string) {
	if len(path) == 0 {
		f.values[strings.TrimSuffix(prefix, ".")] = v
		return
	}
	f.below(prefix, v, func(key, below string, value any) {
		if path[0] == "*" || path[0] == key {
			f.pick(below, value, path[1:])
		}
	})
}
