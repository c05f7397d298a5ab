"""The job `migrate` applies these before each release."""
