"""Helpers for tests of forecasts."""
