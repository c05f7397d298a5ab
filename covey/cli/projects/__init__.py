"""What `covey compose` does with a project."""
