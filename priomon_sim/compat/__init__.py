"""Support for users' code and scenarios that were written for earlier releases."""
