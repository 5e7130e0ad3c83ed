---
data:
    domain: example.org
