"""What a workload writes is kept within bounds, without its secrets."""

from pathlib import Path

from reconciler.runner.output import OutputLog


def test_the_last_words_stay_in_the_newest_file(tmp_path: Path) -> None:
    path = tmp_path / "output.log"
    log = OutputLog(str(path), limit_bytes=10)
    log.write(b"more than the file may hold")
    log.settle()
    assert path.read_bytes() == b"more than the file may hold"


def test_a_secret_that_comes_in_pieces_is_hidden(tmp_path: Path) -> None:
    path = tmp_path / "output.log"
    log = OutputLog(str(path), limit_bytes=1000, secrets=["s3cret"])
    for piece in (b"password s3", b"cr", b"et, and s3c"):
        log.write(piece)
    assert path.read_bytes() == b"password ***, and "
    log.settle()
    assert path.read_bytes() == b"password ***, and s3c"
