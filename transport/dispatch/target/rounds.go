package target

// Rounds splits a batch for a system that can accept a later record after rejecting an earlier one. Round n holds the nth
// record of each channel, so sending one round at a time preserves the order within every channel.
func Rounds(batch []Record) [][]*Record {
	var rounds [][]*Record
	next := make(map[string]int, len(batch))
	for i := range batch {
		r := &batch[i]
		n := next[r.Channel]
		next[r.Channel] = n + 1
		if n == len(rounds) {
			rounds = append(rounds, nil)
		}
		rounds[n] = append(rounds[n], r)
	}
	return rounds
}

// Whole keeps a batch in one piece, for a system that preserves order itself.
func Whole(batch []Record) [][]*Record {
	if len(batch) == 0 {
		return nil
	}
	all := make([]*Record, len(batch))
	for i := range batch {
		all[i] = &batch[i]
	}
	return [][]*Record{all}
}
