"""Goes when `covey.wording.ways_back` has this."""

REPLACE_MEMBER = "replace the member with its program's tools"
