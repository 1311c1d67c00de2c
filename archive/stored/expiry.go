package stored

// timeUnknownMs is the archive's time while cluster time is unknown. Nothing has expired by then. It is not zero, which the
// archive reads as "never due".
const timeUnknownMs = 1

// expiryMs is the time by which the archive expires messages.
func (m *Messages) expiryMs() int64 { return max(m.Clock.Earliest().UnixMilli(), timeUnknownMs) }
