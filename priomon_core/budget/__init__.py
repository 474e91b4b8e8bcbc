"""Data budgets: how a node keeps to the bytes that it may use in a month.

data_budget     the send intervals that follow from a budget
account         the balance, and what a node gives up when it runs low
couriers        how alarms pass a node that saves data
"""
