"""Heartbeats: scheduled jobs ping any agent, and a job that fails or is late raises an alert.

definitions    a heartbeat's name, token and schedule
schedule       when the next ping is due
pings          the latest pings of each job, replicated to all agents
status         a job's state, as a pure function of the above
alerts         the alert source
service        adds and removes heartbeats, and accepts pings
"""
