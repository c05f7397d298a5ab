"""What a deploy does."""
