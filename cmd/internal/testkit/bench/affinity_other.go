//go:build !linux

package main

import "errors"

type cpuHalves struct{ all, first, second struct{} }

func splitCPUs() (cpuHalves, error) { return cpuHalves{}, errors.New("this benchmark needs Linux") }

func runOn(*struct{}) error { return nil }
