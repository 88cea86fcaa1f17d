//! Requests, the condition keys that they give, and the verdicts on them.
