"""The requests under /api/v1, one file for each subject, each with its list `ENDPOINTS`.

Begin with `reading`. The docstrings of handlers and models are the text of the OpenAPI document.
"""
