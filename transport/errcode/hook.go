package errcode

// CauseHookUnavailable is Detail["cause"] of a RejectedByRule error if the hook returned no verdict. The publish can be retried.
const CauseHookUnavailable = "hook_unavailable"
