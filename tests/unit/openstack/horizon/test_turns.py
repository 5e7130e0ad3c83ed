"""The middleware by which the requests of a busy user of Horizon take turns."""

import threading
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.openstack.horizon import turns


def request_of(user, address="192.0.2.1", *, is_slow=False):
    return SimpleNamespace(user=SimpleNamespace(id=user), META={"REMOTE_ADDR": address}, is_slow=is_slow)


@pytest.mark.parametrize(("noisy", "quiet"), [("alice", request_of("bob")), (None, request_of(None, "192.0.2.2"))])
def test_only_more_than_a_browser_sends_must_wait(tmp_path, monkeypatch, noisy, quiet):
    """Before the login, the address names the client. Nothing is refused, and no file of a request is left."""
    monkeypatch.setattr(turns, "gettempdir", lambda: tmp_path)
    running, may_end = [], threading.Event()

    def show_page(request):
        if request.is_slow:
            running.append(request)
            may_end.wait(60)
        return "page"

    def count_requests():
        return len(list(tmp_path.glob("*/*/*")))

    respond = turns.take_turns(show_page)
    with ThreadPoolExecutor(20) as pool:
        pages = []
        for number in range(1, 21):
            pages.append(pool.submit(respond, request_of(noisy, is_slow=True)))
            wait_for(lambda number=number: count_requests() == number and len(running) >= min(number, 7), 30, "the request")
        assert respond(quiet) == "page"
        started = len(running)
        may_end.set()
    assert started == 6 + 1
    assert [page.result() for page in pages] == ["page"] * 20
    assert count_requests() == 0
