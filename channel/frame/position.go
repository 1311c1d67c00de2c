package frame

// PositionBytes is the length of the part of a serial that gives its position in the channel. The series follows.
const PositionBytes = 14 + 1 + 3

// SerialPosition returns the part of a serial that gives its position in the channel. Positions sort as strings.
func SerialPosition(serial string) string { return serial[:min(len(serial), PositionBytes)] }
