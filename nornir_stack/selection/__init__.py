"""Sets of hosts: those that a selector chooses, their peers, and those that a filter left out."""
