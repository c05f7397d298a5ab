"""Reads values as people write them, in options and stack files: ports, mounts, times and so on.

Every function takes the text as typed. It returns the value for the model, or raises `InvalidArgument` with the
text and the remedy. The functions are pure: environment variables, the current time and the content of files are
arguments. The syntax is Docker's, but where Docker guesses, these functions refuse.

Sizes and durations are read by `covey.model.quantity`.
What only the managers know (whether a port is free or a network exists) is checked by them.
"""
