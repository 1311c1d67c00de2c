package jwks

// TimeInMilliseconds is the lowest value of a time claim that must have been written in milliseconds. In that unit it is in the year 2001,
// and in seconds it would be after the year 33,000.
const TimeInMilliseconds = 1e12
