"""How long certificates and CAs are valid, and when they are renewed."""

from datetime import timedelta

RENEWAL = timedelta(days=30)  # at the latest. A certificate is renewed in the last quarter of its life
# A member with an expired certificate cannot join. Commands renew certificates, so the validity must exceed the time between two runs.
VALIDITY = timedelta(days=5 * 365)
BROWSER_VALIDITY = timedelta(days=820)  # Apple's systems refuse certificates of more than 825 days (support.apple.com/103769)
AUTHORITY_VALIDITY = timedelta(days=30 * 365)
LIMITED_VALIDITY = timedelta(days=10 * 365)  # of a CA that users import
