"""An address for tests that release a port and bind it again."""

import os
import sys

# No other process has this address, so none is given the port in between. Only Linux routes all of
# 127.0.0.0/8, and its process IDs have at most 22 bits.
_ID = (os.getpid() | 1 << 23).to_bytes(3, "big")
OWN_HOST = "127.{}.{}.{}".format(*_ID) if sys.platform == "linux" else "127.0.0.1"
OWN_ADDR = f"{OWN_HOST}:0"
