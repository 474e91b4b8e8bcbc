"""Turns the bytes of a user's file into text: UTF-8 or UTF-16, with or without a byte order mark.

Older encodings cannot be told apart, so they are refused instead of guessed.
"""

from json import detect_encoding

NOT_UNICODE = "expected UTF-8 text; save the file as UTF-8, or a spreadsheet as CSV UTF-8"


def decode_text(data: bytes, errors: str = "strict") -> str:
    """Return the text of a file. Raises `UnicodeDecodeError`."""
    return data.decode(detect_encoding(data), errors)
