"""Validates, submits and follows operations, such as a move, a fence or a rolling update."""
