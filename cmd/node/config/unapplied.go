package config

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
)

// SettingDigests returns, by path, a digest of each setting that differs from its default. It omits the apps, the section node, which
// differs between nodes, and values with placeholders for files. Digests are derived from secrets, so send them only to a node.
func SettingDigests(cfg Config) map[string]string {
	digests, defaults := settingDigests(cfg), settingDigests(Default())
	maps.DeleteFunc(digests, func(path, digest string) bool { return digest == defaults[path] })
	return digests
}

func settingDigests(cfg Config) map[string]string {
	digests := map[string]string{}
	walk(reflect.ValueOf(cfg.Completed()), "", func(path string, _ reflect.StructField, v reflect.Value) {
		if path == "apps" || isUnder(path, "node") {
			return
		}
		text, _ := json.Marshal(v.Interface()) // plain data
		var value any
		if json.Unmarshal(text, &value) == nil && len(nodeFilesIn(value)) == 0 {
			digests[path] = fmt.Sprintf("%x", sha256.Sum256(text))
		}
	})
	return digests
}

// UnappliedSetting is a setting of a file that differs from the one in effect on a node.
type UnappliedSetting struct {
	Setting string `json:"setting"`
	Restart bool   `json:"restart"` // a reload does not apply it
}

// UnappliedSettings compares the configuration in effect with the SettingDigests of a file, as decoded from JSON.
func UnappliedSettings(inEffect Config, file map[string]any) (list []UnappliedSetting) {
	digests := settingDigests(inEffect)
	walk(reflect.ValueOf(inEffect), "", func(path string, f reflect.StructField, _ reflect.Value) {
		if digest, ok := file[path].(string); ok && digest != digests[path] {
			list = append(list, UnappliedSetting{path, f.Tag.Get("reload") == ""})
		}
	})
	return list
}
