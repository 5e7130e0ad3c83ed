"""Convert the values of tasks to data that can be shown or stored."""

from typing import Any

from pydantic_core import to_jsonable_python

from nornir_stack.errors import UsageError
from nornir_stack.redaction.masking import redact, redact_data


def to_plain_data(value: Any, *, strict: bool = False) -> Any:
    """Convert any value to data of JSON's types, without secrets. If that is impossible, return its `repr`.

    With `strict`, NaN and infinity become None, because JSON does not have them (RFC 8259).
    """
    try:
        return redact_data(to_jsonable_python(value, fallback=repr, inf_nan_mode="null" if strict else "constants"))
    except Exception:  # noqa: BLE001  a task may return anything, and its result must not be lost
        return redact(safe_repr(value))


def import_pandas() -> Any:
    try:
        import pandas  # noqa: ICN001, PLC0415  optional
    except ImportError:
        raise UsageError("to_pandas() needs the package pandas. Install it: pip install pandas") from None
    return pandas


def safe_repr(value: Any) -> str:
    try:
        return repr(value)
    except Exception:  # noqa: BLE001  as above
        return object.__repr__(value)
