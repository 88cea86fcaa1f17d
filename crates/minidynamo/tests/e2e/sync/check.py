"""Tests `minidynamo sync` with real processes. MINIDYNAMO_SOAK=1 selects the long form of splits_and_kills."""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from cases import main
from faults import splits_and_kills
from mistakes import bad_input, full_directory
from recipes import another_server, coming_from_aws, second_site

if __name__ == "__main__":
    cases = [coming_from_aws, second_site, another_server, splits_and_kills, bad_input, full_directory]
    main(cases, with_own_mounts=[full_directory])
