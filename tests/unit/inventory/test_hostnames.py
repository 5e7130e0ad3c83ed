"""People write a hostname as they would on the command line of ssh."""

import pytest

from nornir_stack.cli.main import main


def check(folder, capsys, hosts):
    (folder / "hosts.yaml").write_text(hosts)
    main(["inventory", "check", "-i", str(folder)])
    return "".join(capsys.readouterr())


@pytest.mark.parametrize(
    ("hostname", "advice"),
    [
        ("ann@192.0.2.5", "Write only 192.0.2.5, and the user as 'username'"),
        ("192.0.2.5:2222", "Write 'hostname: 192.0.2.5' and 'port: 2222'"),
        ("[2001:db8::5]:2222", "Write 'hostname: 2001:db8::5' and 'port: 2222'"),
    ],
)
def test_a_user_and_a_port_have_their_own_keys(tmp_path, capsys, hostname, advice):
    assert advice in check(tmp_path, capsys, f"web1: {{hostname: '{hostname}'}}")


@pytest.mark.parametrize(
    "entry", ["hostname: 'ann:a-long-word@elm'", "hostname: oak, data: {jump_host: 'ann:a-long-word@elm'}"]
)
def test_the_error_hides_a_password(tmp_path, capsys, entry):
    printed = check(tmp_path, capsys, f"web1: {{{entry}}}")
    assert "'ann:********@elm'" in printed
    assert "a-long-word" not in printed
