"""The saved output of bench/all."""

from measuring.transcript import Transcript


def saved():
    transcript = Transcript("0.5.0 on 2 cores")
    transcript.note("bench/size --only cold", "FAILED")
    transcript.note("bench/reset", "\n5 (4 to 7) ms (aim: 9 ms)\n\n1 MB (no aim)\n")
    return str(transcript)


def test_a_repeated_benchmark_replaces_only_its_own_part():
    transcript = Transcript("0.5.0 on 2 cores")
    assert transcript.resume(saved())
    transcript.note("bench/size", "3 s\n")
    assert str(transcript) == "0.5.0 on 2 cores\n\n$ bench/size\n3 s\n\n$ bench/reset\n5 (4 to 7) ms\n\n1 MB\n"


def test_a_run_of_another_binary_or_machine_is_not_resumed():
    assert not Transcript("0.5.0 on 2 cores, more").resume(saved())
    assert not Transcript("0.5.0 on 2 cores").resume("")
