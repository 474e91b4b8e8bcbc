"""The connections that carry reliable messages. Each module imports only those below it.

table         opens connections, breaks them when a node stops, and tells the other end
tcp           a stream with TCP's congestion control, for `network.tcp`
stream        one direction of a connection: its order, its window, and resending
fair_queue    shares each line among the streams that use it
"""
