"""`python -m minidynamo` becomes the binary, so signals and exit codes need no forwarding."""

import os
import signal
import sys

from ._binary import StartError, cannot_run, find_binary

if __name__ == "__main__":
    try:
        binary = find_binary()
        # The binary would inherit that Python ignores these.
        for number in (signal.SIGPIPE, signal.SIGXFSZ):
            signal.signal(number, signal.SIG_DFL)
        os.execv(binary, [binary, *sys.argv[1:]])
    except StartError as error:
        sys.exit(str(error))
    except OSError as error:
        sys.exit(str(cannot_run(error)))
