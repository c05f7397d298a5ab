"""Prints the problems that an agent finds on the host that it runs in: host_survey.py RUN_DIR."""

import sys
from pathlib import Path

from agent.network.host_problems import find_problems
from agent.network.io.survey import survey_host

if __name__ == "__main__":
    survey = survey_host(Path(sys.argv[1]), data_address="192.0.2.1")
    print(*find_problems(survey, ["10.7.0.0/24", "fd07::/64"], 4789), sep="\n")
