"""Sends notifications, each in a process of its own.

`sender` is the program that checks or uses URLs, and ends. It is the only code that imports Apprise. `delivery` runs it
with a deadline, gives it the URLs by standard input, and puts the codes that it answers with into words.
"""
