"""The agent's networking: sockets, encryption, addresses, NAT traversal and invitations."""
