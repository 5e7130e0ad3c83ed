"""The door of `keys`: other domains import from here, and from no other module of it.

This domain has no commands. The others get their certificates, SSH keys and derived passwords from it.
"""

lazy from nornir_stack.tasks.keys.certificate_authority import (
    expires_soon as certificate_expires_soon,
    certificate_names,
    choose_authority_text,
    derive_authority,
    is_own_authority,
    is_valid as is_valid_certificate,
    new_authority,
    read_recent_file,
    read_secret_file,
    sign_certificate,
    write_authority,
    write_host_certificate,
)
lazy from nornir_stack.tasks.keys.derived_ssh_keys import derive_public_key, write_private_key
lazy from nornir_stack.tasks.keys.known_hosts import add_known_host, generate_host_key
lazy from nornir_stack.tasks.keys.master_secret import (
    RECORD as SECRET_RECORD,
    derive as derive_from_secret,
    derive_all,
    derive_lasting,
    has_changed as has_changed_secret,
    next_secret,
    require_strong as require_strong_secret,
)
lazy from nornir_stack.tasks.keys.public_keys import PublicKey, find_public_key
lazy from nornir_stack.tasks.keys.secret_time import UNFINISHED as UNFINISHED_SECRET, read_secret_time, write_secret_time
