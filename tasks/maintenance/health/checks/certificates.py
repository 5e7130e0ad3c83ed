"""TLS certificates in the files of the inventory (`maintenance: certificates:`)."""

from collections.abc import Iterator
from dataclasses import dataclass

from cryptography import x509
from cryptography.x509.oid import NameOID

from nornir_stack.tasks.maintenance.health.check_definition import Context, Gauge, HealthCheck, HealthProblem, severity_below
from nornir_stack.tasks.maintenance.health.trends import DAY
from nornir_stack.text import format_days, format_time


@dataclass(frozen=True)
class Certificate:
    """The certificate of a file that expires first. `problem` tells why the file could not be read."""

    path: str
    subject: str = ""
    expires: int = 0
    problem: str = ""


def parse_certificates(text: str) -> tuple[Certificate, ...]:
    """Parse the certificates of each file. Files without a certificate, such as keys, are ignored."""
    parts = (part.partition("\n") for part in text.split("\x1d")[1:])
    files = {path: pem for path, _, pem in parts}  # several patterns may match a file
    return tuple(found for path, pem in files.items() if (found := _parse_certificate(path, pem)))


def _parse_certificate(path: str, pem: str) -> Certificate | None:
    if "-----BEGIN CERTIFICATE-----" not in pem:
        return Certificate(path, problem=pem.strip()) if pem.strip() else None
    try:
        first = min(x509.load_pem_x509_certificates(pem.encode()), key=lambda one: one.not_valid_after_utc)
    except ValueError:
        return Certificate(path, problem="not a valid certificate")
    names = first.subject.get_attributes_for_oid(NameOID.COMMON_NAME)
    subject = str(names[0].value) if names else first.subject.rfc4514_string()
    return Certificate(path, subject, int(first.not_valid_after_utc.timestamp()))


def certificate_problems(certificates: tuple[Certificate, ...], context: Context) -> Iterator[HealthProblem]:
    """Report certificates that expired, or will expire soon."""
    for one in certificates:
        left = (one.expires - context.now) / DAY
        if one.problem:
            yield HealthProblem("warning", "certificate", f"{one.path}: {one.problem}.")
        elif left <= 0:
            yield HealthProblem("severe", "certificate", f"{one.path} ({one.subject}) expired on {format_time(one.expires)}.")
        elif severity := severity_below(left, context.care.certificate_days):
            text = f"{one.path} ({one.subject}) expires in {format_days(left)}, on {format_time(one.expires)}."
            yield HealthProblem(severity, "certificate", text)


CERTIFICATES = HealthCheck(
    name="certificates",
    script=r"""
for file in $1; do
    [ -f "$file" ] || continue
    printf '\035%s\n' "$file"
    sed -n '/-----BEGIN CERTIFICATE-----/,/-----END CERTIFICATE-----/p' -- "$file" 2>&1 | head -c 30000
done""",
    parse=lambda sections: parse_certificates(sections["certificates"]),
    find_problems=certificate_problems,
    gauges=lambda certificates: [
        Gauge("certificate_expiry_timestamp_seconds", "Time when a certificate expires", one.expires, {"path": one.path})
        for one in certificates
        if not one.problem
    ],
    argument=lambda care: "\n".join(care.certificates),
)
