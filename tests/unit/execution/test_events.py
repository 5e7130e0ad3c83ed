"""The events of a run and their listeners."""

import threading

from nornir_stack.results.events import Emitter, Event


def test_each_listener_gets_the_event() -> None:
    """The event keeps its kind, path, host and data."""
    told: list[Event] = []
    Emitter((told.append, told.append))("task", "prepare", "db1", task="install")
    assert [(event.kind, event.path, event.host, event.data) for event in told] == [
        ("task", "prepare", "db1", {"task": "install"})
    ] * 2


def test_a_listener_that_fails_is_dropped_with_a_warning() -> None:
    """The failing listener is called once. The other listeners get all events, and one warning names the error."""
    told: list[str] = []
    calls: list[str] = []

    def guest(event: Event) -> None:
        calls.append(event.kind)
        raise RuntimeError("no screen")

    emit = Emitter((guest, lambda event: told.append(event.kind)))
    emit("run")
    emit("run-end")
    assert (calls, told) == (["run"], ["run", "run-end"])
    assert len(emit.warnings) == 1
    assert "failed at 'run'" in emit.warnings[0]
    assert "no screen" in emit.warnings[0]


def test_a_listener_that_fails_in_two_threads_is_dropped_once() -> None:
    """The task continues if two threads call the failing listener at the same time."""
    both = threading.Barrier(2)

    def guest(_: Event) -> None:
        both.wait(10)
        raise RuntimeError("no screen")

    emit = Emitter((guest,))
    raised: list[Exception] = []

    def tell() -> None:
        try:
            emit("effect")
        except Exception as error:  # noqa: BLE001  what is looked for
            raised.append(error)

    threads = [threading.Thread(target=tell) for _ in range(2)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert raised == []
    assert len(emit.warnings) == 1
