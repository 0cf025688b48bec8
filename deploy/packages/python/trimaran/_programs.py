"""The commands `trimaran-server`, `trimaran-broker` and `trimaran-controller`, because a wheel cannot contain links."""

import os
import signal
import sys
from typing import NoReturn

from trimaran import executable


def run_node() -> NoReturn:
    """Replaces this process with the program, which takes its role from the name of the command."""
    # Python ignores these signals, and the program would inherit that.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    os.execv(executable(), sys.argv)
