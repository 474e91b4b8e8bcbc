"""Support for users' code that was written for earlier releases."""
