package main

import (
	"reflect"
	"time"

	"github.com/alecthomas/kong"

	"innkeeper/cmd/node/config"
)

// durationFlags makes flags accept the same durations as the configuration file, such as 1d.
func durationFlags() kong.Option {
	return kong.TypeMapper(reflect.TypeFor[time.Duration](), kong.MapperFunc(func(ctx *kong.DecodeContext, target reflect.Value) error {
		var text string
		if err := ctx.Scan.PopValueInto("duration", &text); err != nil {
			return err
		}
		d, err := config.ParseDuration(text)
		target.SetInt(int64(d))
		return err
	}))
}
