"""Times every feature through every interface, at a usual size and at ten times that, on three nodes.

A case in `cases.py` is a list of steps, and each interface translates steps into its own calls.
"""
