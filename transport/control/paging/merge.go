package paging

import "iter"

// Merge returns the union of some sources, without duplicates.
func Merge(sources ...Source) Source {
	return func(after string) iter.Seq[string] {
		return func(yield func(string) bool) {
			first := func(source Source, after string) string {
				for id := range source(after) {
					return id
				}
				return ""
			}
			heads := make([]string, len(sources))
			for i, source := range sources {
				heads[i] = first(source, after)
			}
			for {
				least := ""
				for _, id := range heads {
					if id != "" && (least == "" || id < least) {
						least = id
					}
				}
				if least == "" || !yield(least) {
					return
				}
				for i, source := range sources {
					if heads[i] == least {
						heads[i] = first(source, least)
					}
				}
			}
		}
	}
}
