# shellcheck shell=sh
# Print the settings of Horizon as JSON, as its own user gets them. Print nothing if it is not installed.
[ -e /etc/openstack-dashboard/local_settings.py ] || exit 0
cd / && exec runuser -u www-data -- env DJANGO_SETTINGS_MODULE=openstack_dashboard.settings python3 -B -W ignore - <<'END'
import json
from django.conf import settings
names = "DISALLOW_IFRAME_EMBED CSRF_COOKIE_SECURE SESSION_COOKIE_SECURE SESSION_COOKIE_HTTPONLY ENFORCE_PASSWORD_CHECK"
found = {name: getattr(settings, name, None) for name in names.split()}
from horizon.conf import HORIZON_CONFIG
found |= {name: HORIZON_CONFIG.get(name) for name in ("password_autocomplete", "disable_password_reveal")}
found["password_validator"] = (HORIZON_CONFIG.get("password_validator") or {}).get("regex")
print(json.dumps(found))
END
